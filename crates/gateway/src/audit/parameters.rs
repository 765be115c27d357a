//! Parameters of key-value requests, which are by far the most frequent ones. `reflect` describes the others.

use super::bugs::AuditBug;
use super::encode;
use super::key_span::KeySpan;
use super::request::KvRequest;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::compare::TargetUnion;
use model::pb::etcdserverpb::request_op::Request as Op;
use support::seeded_bugs::seeded_bug;

/// Returns whether the value for these keys is recorded.
pub(super) type RecordsValue<'a> = &'a dyn Fn(Option<KeySpan<'_>>) -> bool;

impl<'a> KvRequest<'a> {
    /// Returns all keys that the request visits.
    pub(super) fn spans(&self) -> Vec<KeySpan<'a>> {
        match *self {
            KvRequest::Range(range) => vec![KeySpan::Range(&range.key, &range.range_end)],
            KvRequest::Put(put) => vec![KeySpan::Range(&put.key, b"")],
            KvRequest::DeleteRange(delete) => vec![KeySpan::Range(&delete.key, &delete.range_end)],
            KvRequest::Watch(watch) => vec![KeySpan::Range(&watch.key, &watch.range_end)],
            KvRequest::Txn(txn) => {
                let mut spans = Vec::new();
                add_spans(txn, &mut spans);
                spans
            }
        }
    }

    /// Returns whether this is a transaction that cannot write.
    pub(super) fn is_read_only_txn(&self) -> bool {
        matches!(self, KvRequest::Txn(txn) if !writes(txn))
    }

    /// Appends the request as a JSON object, with all its operations: a client must not be able to hide one behind others.
    pub(super) fn encode(&self, out: &mut Vec<u8>, records_value: RecordsValue<'_>) {
        let mut encoder = Encoder { out, records_value };
        match *self {
            KvRequest::Range(range) => encoder.range(&range.key, &range.range_end, range.revision),
            KvRequest::Put(put) => encoder.put(put),
            KvRequest::DeleteRange(delete) => encoder.range(&delete.key, &delete.range_end, 0),
            KvRequest::Txn(txn) => encoder.txn(txn),
            KvRequest::Watch(watch) => encoder.range(&watch.key, &watch.range_end, watch.start_revision),
        }
    }
}

fn operations(txn: &pb::TxnRequest) -> impl Iterator<Item = &Op> {
    let operations = txn.success.iter().chain(&txn.failure);
    operations.filter_map(|operation| operation.request.as_ref())
}

fn add_spans<'a>(txn: &'a pb::TxnRequest, spans: &mut Vec<KeySpan<'a>>) {
    let compares = txn.compare.iter();
    spans.extend(compares.map(|compare| KeySpan::Range(&compare.key, &compare.range_end)));
    for operation in operations(txn) {
        match operation {
            Op::RequestRange(range) => spans.push(KeySpan::Range(&range.key, &range.range_end)),
            Op::RequestPut(put) => spans.push(KeySpan::Range(&put.key, b"")),
            Op::RequestDeleteRange(delete) => spans.push(KeySpan::Range(&delete.key, &delete.range_end)),
            Op::RequestTxn(nested) => add_spans(nested, spans),
        }
    }
}

fn writes(txn: &pb::TxnRequest) -> bool {
    operations(txn).any(|operation| match operation {
        Op::RequestRange(_) => false,
        Op::RequestPut(_) | Op::RequestDeleteRange(_) => true,
        Op::RequestTxn(nested) => writes(nested),
    })
}

struct Encoder<'a> {
    out: &'a mut Vec<u8>,
    records_value: RecordsValue<'a>,
}

impl Encoder<'_> {
    fn range(&mut self, key: &[u8], range_end: &[u8], revision: i64) {
        self.out.push(b'{');
        encode::bytes(self.out, "key", key);
        if !range_end.is_empty() {
            encode::bytes(self.out, "range_end", range_end);
        }
        if revision != 0 {
            encode::number(self.out, "revision", revision);
        }
        encode::end(self.out, b'}');
    }

    fn put(&mut self, put: &pb::PutRequest) {
        self.out.push(b'{');
        encode::bytes(self.out, "key", &put.key);
        if put.lease != 0 {
            encode::number(self.out, "lease", put.lease);
        }
        if (self.records_value)(Some(KeySpan::Range(&put.key, b""))) {
            encode::bytes(self.out, "value", &put.value);
        }
        encode::end(self.out, b'}');
    }

    fn compare(&mut self, compare: &pb::Compare) {
        self.range(&compare.key, &compare.range_end, 0);
        if let Some(TargetUnion::Value(value)) = &compare.target_union
            && (self.records_value)(Some(KeySpan::Range(&compare.key, &compare.range_end)))
        {
            self.out.pop();
            self.out.push(b',');
            encode::bytes(self.out, "value", value);
            encode::end(self.out, b'}');
        }
    }

    fn txn(&mut self, txn: &pb::TxnRequest) {
        self.out.push(b'{');
        self.list("compare", &txn.compare, Encoder::compare);
        self.list("success", &txn.success, Encoder::operation);
        self.list("failure", &txn.failure, Encoder::operation);
        encode::end(self.out, b'}');
    }

    #[seeded_bug(AuditBug::LongListCut, items.iter() => items[..items.len().min(100)].iter())]
    fn list<T>(&mut self, name: &str, items: &[T], write: fn(&mut Self, &T)) {
        if items.is_empty() {
            return;
        }
        encode::field_name(self.out, name);
        self.out.push(b'[');
        for item in items.iter() {
            write(self, item);
            self.out.push(b',');
        }
        encode::end(self.out, b']');
        self.out.push(b',');
    }

    /// Encodes an operation under its name in etcd's API.
    fn operation(&mut self, operation: &pb::RequestOp) {
        let Some(request) = &operation.request else {
            return self.out.extend_from_slice(b"{}");
        };
        self.out.push(b'{');
        match request {
            Op::RequestRange(range) => {
                encode::field_name(self.out, "request_range");
                self.range(&range.key, &range.range_end, range.revision);
            }
            Op::RequestPut(put) => {
                encode::field_name(self.out, "request_put");
                self.put(put);
            }
            Op::RequestDeleteRange(delete) => {
                encode::field_name(self.out, "request_delete_range");
                self.range(&delete.key, &delete.range_end, 0);
            }
            Op::RequestTxn(nested) => {
                encode::field_name(self.out, "request_txn");
                self.txn(nested);
            }
        }
        self.out.push(b'}');
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn put(key: &str) -> pb::RequestOp {
        pb::RequestOp {
            request: Some(Op::RequestPut(pb::PutRequest {
                key: key.to_owned().into(),
                value: "secret".into(),
                ..Default::default()
            })),
        }
    }

    fn encoded(txn: &pb::TxnRequest, with_values: bool) -> Value {
        let mut out = Vec::new();
        KvRequest::Txn(txn).encode(&mut out, &|_| with_values);
        serde_json::from_slice(&out).unwrap()
    }

    fn txn() -> pb::TxnRequest {
        let nested = pb::TxnRequest {
            failure: vec![put("nested")],
            ..Default::default()
        };
        pb::TxnRequest {
            compare: vec![pb::Compare {
                key: "compared".into(),
                target_union: Some(TargetUnion::Value("secret".into())),
                ..Default::default()
            }],
            success: vec![put("put")],
            failure: vec![pb::RequestOp {
                request: Some(Op::RequestTxn(nested)),
            }],
        }
    }

    /// Fault: an access within a transaction does not appear in the log, or a value does.
    #[test]
    fn transactions_are_recorded_with_all_keys_and_without_values() {
        let expected = json!({
            "compare": [{ "key": "compared" }],
            "success": [{ "request_put": { "key": "put" } }],
            "failure": [{ "request_txn": { "failure": [{ "request_put": { "key": "nested" } }] } }],
        });
        let txn = txn();
        assert_eq!(encoded(&txn, false), expected);
        assert_eq!(encoded(&txn, true).to_string().matches("secret").count(), 3);
        let keys = ["compared", "put", "nested"].map(|key| KeySpan::Range(key.as_bytes(), b""));
        assert_eq!(KvRequest::Txn(&txn).spans(), keys);
        assert!(!KvRequest::Txn(&txn).is_read_only_txn());
        assert!(KvRequest::Txn(&pb::TxnRequest::default()).is_read_only_txn());
    }
}
