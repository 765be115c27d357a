//! Keeps web pages from creating discovery URLs with a GET.
//!
//! A page makes a browser send a GET with an image or a link. That request has no `Origin`. Over plain HTTP to another
//! machine, it has no `Sec-Fetch-Site` either, so the check of origins cannot distinguish it from an address that the user
//! entered. Such a request is rejected if it comes from a browser at all.

use crate::call::response_body::ResponseBody;
use crate::http::message;
use http::{HeaderMap, Response, StatusCode, header};

/// Returns whether a browser sent the request without naming its initiator.
pub(super) fn may_be_hidden_page(headers: &HeaderMap) -> bool {
    // With one of the first two, the check of origins has decided. Browsers send the third only together with the second,
    // and pages cannot set it. Node.js sends it alone, with `Accept-Language`.
    let decisive = [header::ORIGIN.as_str(), "sec-fetch-site", "sec-fetch-mode"];
    if decisive.into_iter().any(|name| headers.contains_key(name)) {
        return false;
    }
    let agent = headers.get(header::USER_AGENT).map(|agent| agent.as_bytes());
    let agent = String::from_utf8_lossy(agent.unwrap_or_default());
    // A page can suppress `Referer`, and change `User-Agent` in some browsers. It cannot remove `Accept-Language`.
    headers.contains_key(header::ACCEPT_LANGUAGE)
        || headers.contains_key(header::REFERER)
        || (agent.starts_with("Mozilla/") && !agent.contains("PowerShell"))
}

pub(super) fn rejection() -> Response<ResponseBody> {
    let text = "A browser sent this request, possibly for a web page of another site.\n\
                Create the discovery URL with curl, or with the method POST\n";
    message::text(StatusCode::FORBIDDEN, text)
}
