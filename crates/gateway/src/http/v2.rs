//! Answer to requests of the v2 API, which etcd 3.6 has removed.

use crate::call::response_body::ResponseBody;
use http::{Response, StatusCode};

/// Returns whether a path belongs to the v2 API.
pub(super) fn is_v2_path(path: &str) -> bool {
    path == "/v2" || path.starts_with("/v2/")
}

/// Returns the status of etcd, by which clients notice that the API is missing, and a text that names the replacement.
/// The text begins like etcd's. It is not JSON, because clients of v2 would take that for a missing key.
pub(super) fn gone(path: &str) -> Response<ResponseBody> {
    let replacement = match path.split('/').nth(2).unwrap_or_default() {
        "members" | "machines" => "`etcdctl member list`, or POST /v3/cluster/member/list",
        "stats" => "`etcdctl endpoint status`, or POST /v3/maintenance/status",
        "auth" => "`etcdctl user` and `etcdctl role`, or POST /v3/auth/user/list and /v3/auth/role/list",
        _ => "`etcdctl get` and `etcdctl put`, or POST /v3/kv/range and /v3/kv/put",
    };
    let text = format!(
        "404 page not found\nThe v2 API is gone, as in etcd 3.6 and later. Use a client of the v3 API: {replacement}.\n"
    );
    super::text(StatusCode::NOT_FOUND, text)
}
