//! Plain HTTP requests to an endpoint, with the addresses and the TLS settings of gRPC calls.

use super::connection::Dialer;
use crate::Options;
use bytes::Bytes;
use http::header::HOST;
use http::{HeaderValue, Request, Response};
use std::io;

/// Size of a page of metrics in bytes: far above that of any server.
const METRICS_BYTES_MAX: usize = 16 << 20;

/// Sends an HTTP/1 request over a new connection, and receives a response of up to `bytes_max` bytes. The caller sets
/// the time limit.
pub(crate) async fn http_request(
    endpoint: &str,
    options: &Options,
    mut request: Request<Bytes>,
    bytes_max: usize,
) -> io::Result<Response<Bytes>> {
    let dialer = Dialer::new(endpoint, options, "http/1.1").map_err(io::Error::other)?;
    let host = HeaderValue::try_from(dialer.authority()).map_err(io::Error::other)?;
    request.headers_mut().entry(HOST).or_insert(host);
    let response = net::http1::exchange(dialer.connect().await?, request, bytes_max).await;
    response.map_err(io::Error::other)
}

/// Returns a server's metrics in Prometheus' text format. The caller sets the time limit.
pub async fn metrics(endpoint: &str, options: &Options) -> io::Result<String> {
    let request = Request::get("/metrics").body(Bytes::new());
    let response = http_request(
        endpoint,
        options,
        request.map_err(io::Error::other)?,
        METRICS_BYTES_MAX,
    )
    .await?;
    match response.status().is_success() {
        true => Ok(String::from_utf8_lossy(response.body()).into_owned()),
        false => Err(io::Error::other(format!("status {}", response.status()))),
    }
}
