//! Web pages of the console. They use the JSON API like any other client.

use super::message::{method_not_allowed, text};
use crate::call::response_body::ResponseBody;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, header};

const PATH: &str = "/console";

/// Returns whether a browser asks for the top page, which leads to the console. Other clients get etcd's 404.
pub(super) fn is_browser_at_root(path: &str, headers: &HeaderMap) -> bool {
    let accepted = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    path == "/" && accepted.is_some_and(|accepted| accepted.contains("text/html"))
}

/// Returns whether the path belongs to the console.
pub(super) fn is_console_path(path: &str) -> bool {
    path.strip_prefix(PATH)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// Returns the file at the path. `has_api` is whether the JSON API is served.
pub(super) fn handle(
    method: &Method,
    path: &str,
    headers: &HeaderMap,
    has_api: bool,
) -> Response<ResponseBody> {
    if method != Method::GET && method != Method::HEAD {
        return method_not_allowed();
    }
    if !has_api {
        let reason = "The console needs the JSON API: start the member without --enable-grpc-gateway=false\n";
        return text(StatusCode::NOT_FOUND, reason);
    }
    let Some(path) = path.strip_prefix(PATH).and_then(|path| path.strip_prefix('/')) else {
        // Relative, so that it is correct behind a proxy that serves the member under another path.
        let status = match path {
            // Browsers keep a permanent one, also when another program has the port later.
            "/" => StatusCode::TEMPORARY_REDIRECT,
            _ => StatusCode::PERMANENT_REDIRECT,
        };
        let mut response = text(status, "");
        let location = HeaderValue::from_static("console/");
        response.headers_mut().insert(header::LOCATION, location);
        return response;
    };
    if path == "docs" {
        return to_manual();
    }
    page(path, headers)
}

/// Returns a page of the manual or one of its files, on a port that has no API for the console itself.
pub(super) fn manual(method: &Method, path: &str, headers: &HeaderMap) -> Response<ResponseBody> {
    if path != "/console/" {
        return handle(method, path, headers, true);
    }
    to_manual()
}

fn to_manual() -> Response<ResponseBody> {
    let mut response = text(StatusCode::TEMPORARY_REDIRECT, "");
    response
        .headers_mut()
        .insert(header::LOCATION, HeaderValue::from_static("docs/"));
    response
}

#[cfg(not(feature = "console"))]
fn page(_path: &str, _headers: &HeaderMap) -> Response<ResponseBody> {
    let reason = "This member was built without the feature `console`. Run `quoratectl console` instead.\n";
    text(StatusCode::NOT_FOUND, reason)
}

#[cfg(feature = "console")]
fn page(path: &str, headers: &HeaderMap) -> Response<ResponseBody> {
    use super::message::{body, not_found};
    let Some(page) = console::ui::find(path) else {
        return not_found();
    };
    let tag = HeaderValue::try_from(format!("\"{}\"", console::ui::version())).ok();
    let is_known = tag.is_some() && headers.get(header::IF_NONE_MATCH) == tag.as_ref();
    let mut response = match is_known {
        true => text(StatusCode::NOT_MODIFIED, ""),
        false => body(StatusCode::OK, page.content_type, page.content.into_owned()),
    };
    let caching = match page.is_immutable {
        true => "public, max-age=31536000, immutable",
        false => "no-cache",
    };
    let headers = response.headers_mut();
    headers.insert(header::CACHE_CONTROL, HeaderValue::from_static(caching));
    headers.extend(tag.map(|tag| (header::ETAG, tag)));
    for (name, value) in console::ui::SECURITY_HEADERS {
        headers.insert(*name, HeaderValue::from_static(value));
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    fn get(path: &str) -> Response<ResponseBody> {
        handle(&Method::GET, path, &HeaderMap::new(), true)
    }

    #[test]
    fn only_whole_path_segments_belong_to_the_console() {
        assert!(is_console_path("/console") && is_console_path("/console/") && is_console_path("/console/x"));
        assert!(!is_console_path("/consoles") && !is_console_path("/v3/console/tree"));
    }

    #[test]
    fn the_manual_is_found_without_its_final_slash() {
        assert_eq!(get("/console/docs").headers()[header::LOCATION], "docs/");
    }

    #[test]
    fn pages_forbid_scripts_of_others_and_frames() {
        let response = get("/console/");
        let policy = response.headers()[header::CONTENT_SECURITY_POLICY]
            .to_str()
            .unwrap();
        assert!(policy.contains("default-src 'none'") && policy.contains("frame-ancestors 'none'"));
        assert!(!policy.contains("unsafe"));
        assert_eq!(response.headers()[header::X_CONTENT_TYPE_OPTIONS], "nosniff");
    }

    /// Fault: after an upgrade, browsers show the old pages.
    #[test]
    fn browsers_ask_for_the_first_page_and_keep_the_rest() {
        let first = get("/console/");
        assert_eq!(first.headers()[header::CACHE_CONTROL], "no-cache");
        let module = get(&format!("/console/{}/main.js", console::ui::version()));
        assert!(
            module.headers()[header::CACHE_CONTROL]
                .to_str()
                .unwrap()
                .contains("immutable")
        );
        let known = HeaderMap::from_iter([(header::IF_NONE_MATCH, first.headers()[header::ETAG].clone())]);
        let again = handle(&Method::GET, "/console/", &known, true);
        assert_eq!(again.status(), StatusCode::NOT_MODIFIED);
    }

    #[test]
    fn browsers_are_led_from_the_top_to_the_console() {
        let accepts = |kind| HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static(kind))]);
        assert!(is_browser_at_root("/", &accepts("text/html,*/*;q=0.8")));
        assert!(
            !is_browser_at_root("/", &accepts("*/*")) && !is_browser_at_root("/x", &accepts("text/html"))
        );
        assert_eq!(get("/").headers()[header::LOCATION], "console/");
    }

    #[test]
    fn other_requests_are_explained() {
        assert_eq!(get("/console").headers()[header::LOCATION], "console/");
        assert_eq!(get("/console/nothing").status(), StatusCode::NOT_FOUND);
        let post = handle(&Method::POST, "/console/", &HeaderMap::new(), true);
        assert_eq!(post.status(), StatusCode::METHOD_NOT_ALLOWED);
        let without_api = handle(&Method::GET, "/console/", &HeaderMap::new(), false);
        assert_eq!(without_api.status(), StatusCode::NOT_FOUND);
    }
}
