//! Prints request headers to standard error, to debug what clients and proxies send. The lines have the format of Go's
//! HTTP/2 library, for which etcd's users have tools. Credentials are replaced by [`REDACTED`].

use http::{Request, Uri, Version};
use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::{self, Write as _};

/// Parts of the names of headers and query parameters that contain credentials. Proxies and the JSON gateway add prefixes,
/// as in `grpc-metadata-token`. Browsers send the token of a WebSocket as one of its protocols.
const SECRETS: [&str; 7] = [
    "authorization",
    "token",
    "cookie",
    "password",
    "secret",
    "api-key",
    "sec-websocket-protocol",
];
const REDACTED: &str = "(redacted)";

/// Prints one line per header of an HTTP/2 request.
pub(crate) fn print<B>(request: &Request<B>) {
    if request.version() == Version::HTTP_2 {
        // A failure to write the trace does not fail the call.
        let _ = io::stderr().write_all(lines(request).as_bytes());
    }
}

fn lines<B>(request: &Request<B>) -> String {
    let mut lines = String::new();
    let mut line = |name: &str, value: &str| {
        let _ = writeln!(
            lines,
            "http2: decoded hpack field header field {name:?} = {value:?}"
        );
    };
    line(":method", request.method().as_str());
    let uri = request.uri();
    line(":scheme", uri.scheme_str().unwrap_or_default());
    line(":path", &path(uri));
    if let Some(authority) = uri.authority() {
        line(":authority", &without_user(authority.as_str()));
    }
    for (name, value) in request.headers() {
        let value = String::from_utf8_lossy(value.as_bytes());
        let value = match name.as_str() {
            name if is_secret(name) => REDACTED.into(),
            "host" | "referer" => without_user(&value),
            _ => value,
        };
        line(name.as_str(), &value);
    }
    lines
}

fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    SECRETS.iter().any(|secret| name.contains(secret))
}

/// Returns the path and the query, without the values of secret parameters.
fn path(uri: &Uri) -> String {
    let Some(query) = uri.query() else {
        return uri.path().to_owned();
    };
    let parameters = query.split('&').map(|parameter| match parameter.split_once('=') {
        Some((name, _)) if is_secret(name) => format!("{name}={REDACTED}").into(),
        _ => Cow::from(parameter),
    });
    format!("{}?{}", uri.path(), parameters.collect::<Vec<_>>().join("&"))
}

/// Replaces the user name and password before the host of a URL or authority.
fn without_user(url: &str) -> Cow<'_, str> {
    match url.rsplit_once('@') {
        Some((before, rest)) => {
            let scheme = before.find("://").map_or("", |end| &before[..end + 3]);
            format!("{scheme}{REDACTED}@{rest}").into()
        }
        None => url.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the fields that are printed for a request, without the constant part of each line.
    fn fields(request: http::request::Builder) -> Vec<String> {
        lines(&request.version(Version::HTTP_2).body(()).unwrap())
            .lines()
            .map(|line| {
                let field = line.strip_prefix("http2: decoded hpack field header field ");
                field.unwrap().to_owned()
            })
            .collect()
    }

    #[test]
    fn headers_are_printed_like_gos() {
        let request = Request::post("http://localhost:2379/etcdserverpb.KV/Put")
            .header("content-type", "application/grpc")
            .header("host", "localhost");
        let expected = [
            r#"":method" = "POST""#,
            r#"":scheme" = "http""#,
            r#"":path" = "/etcdserverpb.KV/Put""#,
            r#"":authority" = "localhost:2379""#,
            r#""content-type" = "application/grpc""#,
            r#""host" = "localhost""#,
        ];
        assert_eq!(fields(request), expected);
    }

    #[test]
    fn credentials_are_redacted_wherever_clients_send_them() {
        let mut request =
            Request::post("http://ada:hunter2@localhost/v3/kv/put?a=b&token=hunter2&Password=hunter2");
        for name in [
            "token",
            "authorization",
            "proxy-authorization",
            "grpc-metadata-token",
            "grpc-metadata-authorization",
            "cookie",
            "x-auth-token",
            "x-api-key",
            "password",
        ] {
            request = request.header(name, "hunter2");
        }
        let request = request
            .header("sec-websocket-protocol", "Bearer, hunter2")
            .header("referer", "http://ada:hunter2@localhost/");
        let fields = fields(request);
        assert!(!fields.concat().contains("hunter2"), "{fields:#?}");
        assert_eq!(
            fields[2],
            r#"":path" = "/v3/kv/put?a=b&token=(redacted)&Password=(redacted)""#
        );
        assert_eq!(fields[3], r#"":authority" = "(redacted)@localhost""#);
        assert_eq!(
            fields.last().unwrap(),
            r#""referer" = "http://(redacted)@localhost/""#
        );
    }
}
