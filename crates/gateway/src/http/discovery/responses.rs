//! Responses in the format of etcd's v2 keys API.

use crate::call::response_body::ResponseBody;
use crate::http::message::{body, text};
use crate::transport::error_text::bounded;
use http::{HeaderValue, Response, StatusCode};
use model::pb::mvccpb::KeyValue;
use serde_json::{Value, json};
use tonic::{Code, Status};

/// Error codes of the v2 API.
const KEY_NOT_FOUND: u32 = 100;
pub(super) const NODE_EXISTS: u32 = 105;
pub(super) const INVALID_FORM: u32 = 210;

pub(super) fn member_node(token: &str, kv: &KeyValue) -> Value {
    let id = String::from_utf8_lossy(&kv.key);
    let id = id.rsplit('/').next().unwrap_or_default();
    node(&format!("/discovery/{token}/{id}"), kv)
}

pub(super) fn node(key: &str, kv: &KeyValue) -> Value {
    json!({
        "key": key,
        "value": String::from_utf8_lossy(&kv.value),
        "modifiedIndex": kv.mod_revision,
        "createdIndex": kv.create_revision,
    })
}

/// Returns the members of a cluster as a directory.
pub(super) fn members_response(
    token: &str,
    size: &KeyValue,
    members: &[KeyValue],
    index: i64,
) -> Response<ResponseBody> {
    let nodes: Vec<Value> = members.iter().map(|kv| member_node(token, kv)).collect();
    let directory = json!({
        "key": format!("/discovery/{token}"),
        "dir": true,
        "nodes": nodes,
        "modifiedIndex": size.create_revision,
        "createdIndex": size.create_revision,
    });
    node_response(StatusCode::OK, "get", directory, index)
}

/// Returns the empty response to a request that has waited long enough.
pub(super) fn no_change(index: i64) -> Response<ResponseBody> {
    with_index(body(StatusCode::OK, "application/json", ""), index)
}

pub(super) fn node_response(
    status: StatusCode,
    action: &str,
    node: Value,
    index: i64,
) -> Response<ResponseBody> {
    let json = json!({ "action": action, "node": node });
    with_index(body(status, "application/json", json.to_string()), index)
}

pub(super) fn key_not_found(what: &str, index: i64) -> Response<ResponseBody> {
    error_response(StatusCode::NOT_FOUND, KEY_NOT_FOUND, what, index)
}

pub(super) fn error_response(
    status: StatusCode,
    code: u32,
    cause: &str,
    index: i64,
) -> Response<ResponseBody> {
    let message = match code {
        KEY_NOT_FOUND => "Key not found",
        NODE_EXISTS => "Key already exists",
        _ => "Invalid POST form",
    };
    let json = json!({ "errorCode": code, "message": message, "cause": bounded(cause), "index": index });
    with_index(body(status, "application/json", json.to_string()), index)
}

fn with_index(mut response: Response<ResponseBody>, index: i64) -> Response<ResponseBody> {
    let headers = response.headers_mut();
    headers.insert("x-etcd-index", HeaderValue::from(index));
    response
}

pub(super) fn status_response(status: &Status) -> Response<ResponseBody> {
    let code = match status.code() {
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::Unauthenticated | Code::InvalidArgument => StatusCode::UNAUTHORIZED,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    };
    text(code, format!("{}\n", status.message()))
}
