//! HTTP requests to a discovery service.

use crate::discovery::{Error, Result};
use bytes::Bytes;
use http::{Method, Request, StatusCode, header};
use std::time::Duration;
use url::Url;

/// Timeout for connecting, sending the request and reading the response.
const TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum size of a response; enough for some thousand members.
const RESPONSE_BYTES_MAX: usize = 1 << 20;
const REDIRECTS_MAX: usize = 5;

/// Sends a request and follows redirects. `form` is sent as the body.
pub(crate) async fn request(method: Method, url: &Url, form: Option<String>) -> Result<(StatusCode, Bytes)> {
    let mut url = url.clone();
    for _ in 0..=REDIRECTS_MAX {
        let result = tokio::time::timeout(TIMEOUT, request_once(&method, &url, form.clone())).await;
        let (status, next, body) =
            result.map_err(|_| Error::Service(format!("request to {url} timed out")))??;
        let Some(next) = next.filter(|_| status.is_redirection()) else {
            return Ok((status, body));
        };
        url = url.join(&next).map_err(|error| {
            Error::Service(format!("{url} redirects to the invalid URL {next:?}: {error}"))
        })?;
    }
    Err(Error::Service(format!("too many redirects from {url}")))
}

async fn request_once(
    method: &Method,
    url: &Url,
    form: Option<String>,
) -> Result<(StatusCode, Option<String>, Bytes)> {
    let failure = |error: &dyn std::fmt::Display| Error::Service(format!("{url}: {error}"));
    let host = &url[url::Position::BeforeHost..url::Position::AfterPort];
    // A redirect must not lead to a Unix socket, which the client would accept.
    if !matches!(url.scheme(), "http" | "https") {
        return Err(failure(&"the URL must begin with http:// or https://"));
    }
    let request = Request::builder()
        .method(method)
        .uri(&url[url::Position::BeforePath..url::Position::AfterQuery])
        .header(header::HOST, host)
        .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(Bytes::from(form.unwrap_or_default()))
        .map_err(|error| failure(&error))?;
    let (endpoint, options) = (format!("{}://{host}", url.scheme()), crate::Options::default());
    let response = crate::http_request(&endpoint, &options, request, RESPONSE_BYTES_MAX).await;
    let (head, body) = response.map_err(|error| failure(&error))?.into_parts();
    let next = head.headers.get(header::LOCATION);
    let next = next.and_then(|location| location.to_str().ok());
    Ok((head.status, next.map(str::to_owned), body))
}
