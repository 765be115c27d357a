//! Formats responses as text.

use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::response_op::Response as OpResponse;
use model::pb::mvccpb::KeyValue;
use model::{Rejection, Response};
use prost::Message;

pub(crate) fn result(result: &Result<Response, Rejection>) -> String {
    match result {
        Ok(response) => self::response(response),
        Err(rejection) => format!("rejected: {}", rejection.message()),
    }
}

fn response(response: &Response) -> String {
    match response {
        Response::Put(response) => put(response),
        Response::DeleteRange(response) => delete(response),
        Response::Range(response) => range(response),
        Response::Txn(response) => txn(response),
        Response::Compaction(response) => format!("ok, {}", revision(&response.header)),
        Response::LeaseGrant(response) => format!(
            "lease {} ttl={}, {}",
            response.id,
            response.ttl,
            revision(&response.header)
        ),
        Response::LeaseRevoke(response) => format!("ok, {}", revision(&response.header)),
        Response::Alarm(response) => match &response.alarms[..] {
            [] => "no alarms".to_owned(),
            alarms => alarms
                .iter()
                .map(|alarm| format!("{:?} of member {}", alarm.alarm(), alarm.member_id))
                .collect::<Vec<_>>()
                .join(", "),
        },
        Response::Authenticate(response) => format!("token {}", response.token),
        _ => "ok".to_owned(),
    }
}

fn put(response: &pb::PutResponse) -> String {
    let mut text = revision(&response.header);
    if !response.prev_kv.is_empty() {
        text += &format!(", before {}", kv(&response.prev_kv));
    }
    text
}

fn delete(response: &pb::DeleteRangeResponse) -> String {
    let mut text = format!("{}, {} deleted", revision(&response.header), response.deleted);
    if !response.prev_kvs.is_empty() {
        let before: Vec<_> = response.prev_kvs.iter().map(|before| kv(before)).collect();
        text += &format!(", before {}", before.join(" "));
    }
    text
}

fn range(response: &pb::RangeResponse) -> String {
    let kvs: Vec<_> = response.kvs.iter().map(|found| kv(found)).collect();
    format!("{}, [{}]", revision(&response.header), kvs.join(" "))
}

fn txn(response: &pb::TxnResponse) -> String {
    let responses: Vec<_> = response
        .responses
        .iter()
        .map(|response| match response.response.as_ref().unwrap() {
            OpResponse::ResponsePut(response) => format!("put {}", put(response)),
            OpResponse::ResponseDeleteRange(response) => format!("delete {}", delete(response)),
            OpResponse::ResponseRange(response) => format!("get {}", range(response)),
            OpResponse::ResponseTxn(response) => format!("txn {}", txn(response)),
        })
        .collect();
    let branch = if response.succeeded { "then" } else { "else" };
    format!(
        "{}, {branch} {{{}}}",
        revision(&response.header),
        responses.join("; ")
    )
}

fn revision(header: &Option<pb::ResponseHeader>) -> String {
    format!("rev {}", header.as_ref().map_or(0, |header| header.revision))
}

fn kv(encoded: &[u8]) -> String {
    let kv = KeyValue::decode(encoded).unwrap();
    let mut text = format!(
        "{}={} c{} m{} v{}",
        String::from_utf8_lossy(&kv.key),
        String::from_utf8_lossy(&kv.value),
        kv.create_revision,
        kv.mod_revision,
        kv.version
    );
    if kv.lease != 0 {
        text += &format!(" l{}", kv.lease);
    }
    text
}
