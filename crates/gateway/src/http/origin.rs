//! Detects requests that web pages of other sites make a browser send (cross-site request forgery).
//!
//! Any page can make a browser send a POST with `Content-Type: text/plain`, or open a WebSocket, without asking the
//! server first. The browser names the page in `Origin`. To HTTPS and to the local host, it also sends `Sec-Fetch-Site`,
//! which pages cannot forge. curl and most other programs send neither. Some WebSocket libraries send the server's own
//! address as `Origin`.

use http::{HeaderMap, header};

const SEC_FETCH_SITE: &str = "sec-fetch-site";

/// Returns the origin of the page that sent the request, if it is neither this server nor one of the `allowed` origins.
///
/// `own_authority` is the requested host and port, or `None` if another site may have rebound that name to this server.
pub(super) fn foreign_origin<'a>(
    headers: &'a HeaderMap,
    allowed: &[String],
    own_authority: Option<&str>,
) -> Option<&'a str> {
    let text = |name| Some(headers.get::<&str>(name)?.to_str().unwrap_or("invalid"));
    let origin = text(header::ORIGIN.as_str());
    if allowed
        .iter()
        .any(|allowed| allowed == "*" || Some(&allowed[..]) == origin)
    {
        return None;
    }
    match (text(SEC_FETCH_SITE), origin) {
        // `none` means that the user entered the address. Browsers do not send this header to a name that another site
        // could have rebound.
        (Some("same-origin" | "none"), _) | (None, None) => None,
        (None, Some(origin)) if own_authority.is_some_and(|own| has_authority(origin, own)) => None,
        (_, origin) => Some(origin.unwrap_or("unknown")),
    }
}

fn has_authority(origin: &str, authority: &str) -> bool {
    origin
        .split_once("://")
        .is_some_and(|(_, found)| found.eq_ignore_ascii_case(authority))
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::{HeaderName, HeaderValue};

    const OWN: Option<&str> = Some("etcd.example:2379");

    fn check(
        headers: &[(&'static str, &'static str)],
        allowed: &[&str],
        own: Option<&str>,
    ) -> Option<String> {
        let headers: HeaderMap = headers
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)))
            .collect();
        let allowed: Vec<String> = allowed.iter().map(|origin| origin.to_string()).collect();
        foreign_origin(&headers, &allowed, own).map(str::to_owned)
    }

    #[test]
    fn programs_are_no_pages() {
        assert_eq!(check(&[("content-type", "text/plain")], &[], None), None);
        // fetch of Node.js.
        assert_eq!(check(&[("sec-fetch-mode", "cors")], &[], None), None);
        // The Python package websocket-client.
        assert_eq!(check(&[("origin", "http://etcd.example:2379")], &[], OWN), None);
    }

    #[test]
    fn pages_of_other_sites_are_foreign() {
        for origin in [
            "https://evil.example",
            "http://etcd.example:80",
            "null",
            "",
            "file://",
        ] {
            assert_eq!(check(&[("origin", origin)], &[], OWN).as_deref(), Some(origin));
        }
        // An image, and a page from another port of the same host.
        for site in ["cross-site", "same-site"] {
            assert!(check(&[("sec-fetch-site", site)], &[], OWN).is_some());
        }
    }

    #[test]
    fn a_name_that_can_be_rebound_does_not_make_a_page_this_servers() {
        let page = [("origin", "http://etcd.example:2379")];
        assert!(check(&page, &[], None).is_some());
        let proxied = [
            ("origin", "https://ui.example"),
            ("sec-fetch-site", "same-origin"),
        ];
        assert_eq!(check(&proxied, &[], None), None);
    }

    #[test]
    fn listed_origins_are_allowed() {
        let page = [("origin", "https://ui.example"), ("sec-fetch-site", "cross-site")];
        assert_eq!(check(&page, &["https://ui.example"], None), None);
        assert_eq!(check(&page, &["*"], None), None);
        assert!(check(&page, &["https://other.example"], None).is_some());
    }
}
