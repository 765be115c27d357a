//! Other spellings of the path of an HTTP request, with the treatment that Go's `ServeMux` gives them.

use http::{HeaderValue, Request, Response, StatusCode, Uri, header};

/// Decodes the escapes of characters that need none (RFC 3986, section 6.2.2.2). Must precede all checks of the path.
pub(crate) fn unescape<B>(request: &mut Request<B>) {
    let Some((first, rest)) = request.uri().path().split_once('%') else {
        return;
    };
    let mut path = first.to_owned();
    for part in rest.split('%') {
        let byte = part.get(..2).and_then(|hex| u8::from_str_radix(hex, 16).ok());
        match byte.filter(|byte| byte.is_ascii_alphanumeric() || b"-._~".contains(byte)) {
            Some(byte) => path.extend([char::from(byte)].into_iter().chain(part[2..].chars())),
            None => path.extend(["%", part]),
        }
    }
    let mut parts = request.uri().clone().into_parts();
    parts.path_and_query = with_query(path, request.uri()).parse().ok();
    if let (true, Ok(uri)) = (parts.path_and_query.is_some(), Uri::from_parts(parts)) {
        *request.uri_mut() = uri;
    }
}

/// Turns "not found" into a redirection if the path of `uri` has empty segments, `.` or `..`. A double slash comes from an
/// endpoint that ends with a slash. Serving such a path would bypass the rules of a reverse proxy.
pub(crate) fn redirect_unclean<B: Default>(uri: &Uri, response: Response<B>) -> Response<B> {
    if response.status() != StatusCode::NOT_FOUND {
        return response;
    }
    let Some(Ok(location)) = clean(uri.path()).map(|path| HeaderValue::try_from(with_query(path, uri)))
    else {
        return response;
    };
    let (mut parts, _) = response.into_parts();
    parts.status = StatusCode::TEMPORARY_REDIRECT;
    parts.headers.insert(header::LOCATION, location);
    Response::from_parts(parts, B::default())
}

/// Returns the shortest equivalent of a path; `None` if that is the path itself.
fn clean(path: &str) -> Option<String> {
    let mut segments = Vec::new();
    for segment in path.strip_prefix('/')?.split('/') {
        match segment {
            "" | "." => {}
            ".." => drop(segments.pop()),
            _ => segments.push(segment),
        }
    }
    segments.extend(path.ends_with('/').then_some(""));
    let cleaned = format!("/{}", segments.join("/"));
    // Browsers read `/\host` as the address of another site.
    (cleaned != path).then(|| cleaned.replace('\\', "%5C"))
}

fn with_query(path: String, uri: &Uri) -> String {
    match uri.query() {
        Some(query) => format!("{path}?{query}"),
        None => path,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_needless_escapes_are_decoded() {
        let mut request = Request::get("/v%33/a%2db%2F%25%zz%4?q=%41").body(()).unwrap();
        unescape(&mut request);
        assert_eq!(request.uri(), "/v3/a-b%2F%25%zz%4?q=%41");
    }

    /// Fault: a redirection leads to itself, or to another site.
    #[test]
    fn clean_paths_stay_on_this_server() {
        for path in ["/", "/a", "/a/", "/a/b..", "/a\\b", "*"] {
            assert_eq!(clean(path), None, "{path}");
        }
        for (path, cleaned) in [
            ("//", "/"),
            ("//v3//kv/put", "/v3/kv/put"),
            ("/a/./b/../../../c//", "/c/"),
            ("/.//other.example", "/other.example"),
            ("//\\other.example", "/%5Cother.example"),
        ] {
            assert_eq!(clean(path).as_deref(), Some(cleaned));
        }
    }
}
