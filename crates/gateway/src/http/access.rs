//! Access checks of HTTP requests: host names against DNS rebinding, and the origin of web pages.

use super::message;
use super::origin::foreign_origin;
use crate::call::connection::Connection;
use crate::call::response_body::ResponseBody;
use crate::options::Options;
use crate::shared::Shared;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Uri, header};
use std::net::IpAddr;
use support::quoting::Name;
use telemetry::rejections::{Kind, Rejected, User, quote_key};
use url::Url;

/// Room for the longest host name of DNS, with a scheme and a port.
const QUOTED_BYTES_MAX: usize = 300;

/// Rewrites the legacy prefix `/v3beta/` to `/v3/`.
pub(super) fn rewrite_legacy_path<B>(request: &mut Request<B>) {
    let Some(rest) = request
        .uri()
        .path_and_query()
        .and_then(|path| path.as_str().strip_prefix("/v3beta/"))
    else {
        return;
    };
    let path = format!("/v3/{rest}");
    if let Ok(path) = path.parse::<http::uri::PathAndQuery>() {
        let mut parts = request.uri().clone().into_parts();
        parts.path_and_query = Some(path);
        if let Ok(uri) = Uri::from_parts(parts) {
            *request.uri_mut() = uri;
        }
    }
}

/// Returns the error response for a request that must not be served: with an unknown host, from a web page of another
/// site, or for JSON with a client certificate, which would not authenticate the caller.
pub(super) fn rejection<B>(connection: &Connection, request: &Request<B>) -> Option<Response<ResponseBody>> {
    let shared = &connection.rpc_thread.shared;
    let options = &shared.options;
    let record = |reason: &str| {
        shared.options.resources.rejections.record(Rejected {
            kind: Kind::Permission,
            request: "request over HTTP",
            keys: None,
            user: User::Unknown { lease_owner: None },
            address: &connection.client.identity.address,
            reason,
        });
    };
    let authority = authority(request);
    let host = host(authority);
    if connection.client.certificate.is_none() && !is_listed(&options.hosts, host) {
        let host = &*support::quoting::shorten(host, QUOTED_BYTES_MAX);
        record(&format!(
            "the host {} is not listed, which can be a DNS rebinding attack",
            Name::new(host)
        ));
        return Some(message::text(StatusCode::MISDIRECTED_REQUEST, unknown_host(host)));
    }
    if !accesses_data(request.uri().path()) {
        return None;
    }
    // Another site cannot have a certificate for the name that the client verified.
    let is_own = || connection.client.certificate.is_some() || is_own_host(shared, host);
    let headers = request.headers();
    let own_authority = (headers.contains_key(header::ORIGIN) && is_own()).then_some(authority);
    if let Some(origin) = foreign_origin(headers, &options.cors, own_authority) {
        let origin = &*support::quoting::shorten(origin, QUOTED_BYTES_MAX);
        record(&format!(
            "it comes from a web page of another site, {}",
            quote_key(origin.as_bytes())
        ));
        return Some(message::text(StatusCode::FORBIDDEN, foreign_page(origin)));
    }
    let has_certificate_name = connection
        .client
        .certificate
        .as_ref()
        .is_some_and(|certificate| certificate.name.is_some());
    if has_certificate_name
        && options.certificate_users
        && options.json
        && request.uri().path().starts_with("/v3/")
        && shared.node.auth().is_enabled()
    {
        record("the JSON API accepts no certificate with a common name");
        let text = "CommonName of client sending a request against gateway will be ignored and not used as expected\n";
        return Some(message::text(StatusCode::BAD_REQUEST, text));
    }
    None
}

/// Returns whether requests to the path can read or write keys.
fn accesses_data(path: &str) -> bool {
    path.starts_with("/v3/") || is_discovery_path(path)
}

/// Returns whether the discovery service handles the path.
pub(super) fn is_discovery_path(path: &str) -> bool {
    path == "/new" || path.starts_with("/discovery/")
}

/// Returns the requested host and port.
pub(super) fn authority<B>(request: &Request<B>) -> &str {
    let authority = request
        .headers()
        .get(header::HOST)
        .and_then(|host| host.to_str().ok());
    authority
        .or_else(|| request.uri().authority().map(|authority| authority.as_str()))
        .unwrap_or_default()
}

/// Returns the host of an authority, without port and brackets.
fn host(authority: &str) -> &str {
    let host = match authority.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        _ => authority,
    };
    host.trim_start_matches('[').trim_end_matches(']')
}

/// Returns whether the host cannot be a name that another site has rebound to this server: it is an address, the local
/// host, explicitly listed, or in the client URL of a member.
fn is_own_host(shared: &Shared, host: &str) -> bool {
    let is_client_host = |url: &String| {
        let url = Url::parse(url).ok();
        url.is_some_and(|url| {
            url.host_str()
                .is_some_and(|found| found.eq_ignore_ascii_case(host))
        })
    };
    host.parse::<IpAddr>().is_ok()
        || host.eq_ignore_ascii_case("localhost")
        || shared.options.hosts.iter().any(|listed| listed == host)
        || shared
            .node
            .cluster()
            .members()
            .any(|member| member.client_urls.iter().any(is_client_host))
}

fn is_listed(list: &[String], item: &str) -> bool {
    // An empty list allows everything, as in etcd.
    list.is_empty() || list.iter().any(|allowed| allowed == "*" || allowed == item)
}

fn unknown_host(host: &str) -> String {
    format!(
        "\nThis server does not know the host {host:?} that the request names.\n\n\
         Use TLS, where any host is accepted, or add the host to the list of those that may be named:\n  \
         --host-whitelist {host:?}\n\n\
         The check keeps web pages from reaching this server by rebinding a name of theirs (CVE-2018-5702).\n\n"
    )
}

fn foreign_page(origin: &str) -> String {
    let advice = match origin.contains("://") {
        true => format!("If you trust that site, start the member with --cors {origin}"),
        false => "Only pages with an origin that --cors lists can send requests".to_owned(),
    };
    format!("A web page of another site ({origin}) sent this request.\n{advice}\n")
}

/// Returns the CORS headers, if the request's origin is allowed.
pub(super) fn cors(options: &Options, headers: &HeaderMap) -> Option<HeaderMap> {
    let origin = if options.cors.iter().any(|origin| origin == "*") {
        HeaderValue::from_static("*")
    } else {
        let origin = headers.get(header::ORIGIN)?;
        let text = origin.to_str().ok()?;
        options
            .cors
            .iter()
            .any(|allowed| allowed == text)
            .then(|| origin.clone())?
    };
    Some(HeaderMap::from_iter([
        (
            header::ACCESS_CONTROL_ALLOW_METHODS,
            HeaderValue::from_static("POST, GET, OPTIONS, PUT, DELETE"),
        ),
        (header::ACCESS_CONTROL_ALLOW_ORIGIN, origin),
        (
            header::ACCESS_CONTROL_ALLOW_HEADERS,
            HeaderValue::from_static("accept, content-type, authorization"),
        ),
    ]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_is_found_with_or_without_port() {
        let host = |value: &str| {
            let request = Request::builder().header("host", value).body(()).unwrap();
            super::host(authority(&request)).to_owned()
        };
        assert_eq!(host("example.com:2379"), "example.com");
        assert_eq!(host("example.com"), "example.com");
        assert_eq!(host("[::1]:2379"), "::1");
    }

    #[test]
    fn legacy_paths_are_rewritten() {
        let mut request = Request::builder().uri("/v3beta/kv/range?x=y").body(()).unwrap();
        rewrite_legacy_path(&mut request);
        assert_eq!(request.uri(), "/v3/kv/range?x=y");
    }

    #[test]
    fn only_listed_origins_are_allowed() {
        let options = Options {
            cors: vec!["https://a.example".into()],
            ..Default::default()
        };
        let from = |origin: &'static str| {
            let headers = HeaderMap::from_iter([(header::ORIGIN, HeaderValue::from_static(origin))]);
            cors(&options, &headers).map(|cors| cors[header::ACCESS_CONTROL_ALLOW_ORIGIN].clone())
        };
        assert_eq!(from("https://a.example").unwrap(), "https://a.example");
        assert_eq!(from("https://b.example"), None);
        assert_eq!(cors(&Options::default(), &HeaderMap::new()), None);
        let any = Options {
            cors: vec!["*".into()],
            ..Default::default()
        };
        let any = cors(&any, &HeaderMap::new()).unwrap();
        assert_eq!(any[header::ACCESS_CONTROL_ALLOW_ORIGIN], "*");
    }
}
