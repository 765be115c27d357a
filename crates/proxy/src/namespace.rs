//! `--namespace`: a prefix that the proxy adds to the keys of requests and removes from those of responses.

use bytes::{BufMut, Bytes, BytesMut};
use model::Rejection;
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::response_op::Response;
use model::pb::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, ResponseOp, TxnRequest, WatchCreateRequest,
};
use model::pb::mvccpb::{Event, KeyValue};
use prost::Message;
use rpc_client::kv::prefix_end;

/// The prefix. Empty without a namespace; the methods then change nothing.
#[derive(Clone, Debug, Default)]
pub(crate) struct Namespace(Bytes);

type Result = std::result::Result<(), Rejection>;

impl Namespace {
    /// Creates a namespace.
    pub(crate) fn new(prefix: &str) -> Namespace {
        Namespace(Bytes::copy_from_slice(prefix.as_bytes()))
    }

    /// Returns whether keys remain unchanged.
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds the prefix to a key.
    pub(crate) fn add(&self, key: &[u8]) -> Bytes {
        let mut full = BytesMut::with_capacity(self.0.len() + key.len());
        full.put_slice(&self.0);
        full.put_slice(key);
        full.freeze()
    }

    /// Adds the prefix to the request for a range.
    pub(crate) fn range(&self, request: &mut RangeRequest) -> Result {
        self.interval(&mut request.key, &mut request.range_end)
    }

    /// Adds the prefix to a key that must not be empty.
    pub(crate) fn key(&self, key: &mut Bytes) -> Result {
        self.interval(key, &mut Bytes::new())
    }

    /// Adds the prefix to the request for a put.
    pub(crate) fn put(&self, request: &mut PutRequest) -> Result {
        self.key(&mut request.key)
    }

    /// Adds the prefix to the request for a deletion.
    pub(crate) fn delete(&self, request: &mut DeleteRangeRequest) -> Result {
        self.interval(&mut request.key, &mut request.range_end)
    }

    /// Adds the prefix to all keys of a transaction.
    pub(crate) fn txn(&self, request: &mut TxnRequest) -> Result {
        if self.is_empty() {
            return Ok(());
        }
        for compare in &mut request.compare {
            self.interval(&mut compare.key, &mut compare.range_end)?;
        }
        for op in request.success.iter_mut().chain(&mut request.failure) {
            self.operation(op)?;
        }
        Ok(())
    }

    /// Adds the prefix to the request for a watch. An empty key stands for the lowest one.
    pub(crate) fn watch(&self, request: &mut WatchCreateRequest) {
        if !self.is_empty() {
            self.add_interval(&mut request.key, &mut request.range_end);
        }
    }

    /// Removes the prefix from the keys of a transaction's responses.
    pub(crate) fn strip_responses(&self, responses: &mut [ResponseOp]) {
        if self.is_empty() {
            return;
        }
        for op in responses {
            match &mut op.response {
                Some(Response::ResponseRange(response)) => self.strip_all(&mut response.kvs),
                Some(Response::ResponsePut(response)) => self.strip(&mut response.prev_kv),
                Some(Response::ResponseDeleteRange(response)) => self.strip_all(&mut response.prev_kvs),
                Some(Response::ResponseTxn(response)) => self.strip_responses(&mut response.responses),
                None => {}
            }
        }
    }

    /// Removes the prefix from encoded key-values.
    pub(crate) fn strip_all(&self, kvs: &mut [Bytes]) {
        for kv in kvs {
            self.strip(kv);
        }
    }

    /// Removes the prefix from an encoded key-value. Ignores an empty one.
    pub(crate) fn strip(&self, kv: &mut Bytes) {
        if self.is_empty() || kv.is_empty() {
            return;
        }
        if let Ok(mut decoded) = KeyValue::decode(kv.clone()) {
            self.strip_name(&mut decoded.key);
            *kv = decoded.encode_to_vec().into();
        }
    }

    /// Removes the prefix from encoded events.
    pub(crate) fn strip_events(&self, events: &mut [Bytes]) {
        if self.is_empty() {
            return;
        }
        for event in events {
            if let Ok(mut decoded) = Event::decode(event.clone()) {
                self.strip(&mut decoded.kv);
                self.strip(&mut decoded.prev_kv);
                *event = decoded.encode_to_vec().into();
            }
        }
    }

    /// Removes the prefix from a key, or from the name of a lock or election.
    pub(crate) fn strip_name(&self, name: &mut Bytes) {
        *name = self.strip_key(name).unwrap_or_default();
    }

    /// Returns a key without the prefix; `None` if it is not in the namespace.
    pub(crate) fn strip_key(&self, key: &Bytes) -> Option<Bytes> {
        key.starts_with(&self.0).then(|| key.slice(self.0.len()..))
    }

    fn operation(&self, op: &mut RequestOp) -> Result {
        match &mut op.request {
            Some(Request::RequestRange(request)) => self.range(request),
            Some(Request::RequestPut(request)) => self.put(request),
            Some(Request::RequestDeleteRange(request)) => self.delete(request),
            Some(Request::RequestTxn(request)) => self.txn(request),
            None => Ok(()),
        }
    }

    /// The cluster would accept an empty key, because it has a prefix there.
    fn interval(&self, key: &mut Bytes, end: &mut Bytes) -> Result {
        if self.is_empty() {
            return Ok(());
        }
        if key.is_empty() {
            return Err(Rejection::EmptyKey);
        }
        self.add_interval(key, end);
        Ok(())
    }

    fn add_interval(&self, key: &mut Bytes, end: &mut Bytes) {
        *key = self.add(key);
        *end = match &end[..] {
            [] => Bytes::new(),
            // All keys from `key` on: those of the namespace.
            [0] => prefix_end(&self.0),
            end => self.add(end),
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn interval(prefix: &str, key: &'static [u8], end: &'static [u8]) -> (Bytes, Bytes) {
        let mut request = RangeRequest {
            key: Bytes::from_static(key),
            range_end: Bytes::from_static(end),
            ..RangeRequest::default()
        };
        Namespace::new(prefix).range(&mut request).unwrap();
        (request.key, request.range_end)
    }

    /// Fault: a client reads or deletes keys outside its namespace.
    #[test]
    fn ranges_stay_in_the_namespace() {
        assert_eq!(interval("", b"a", b"\0"), ("a".into(), "\0".into()));
        assert_eq!(interval("n/", b"a", b""), ("n/a".into(), "".into()));
        assert_eq!(interval("n/", b"a", b"b"), ("n/a".into(), "n/b".into()));
        assert_eq!(interval("n/", b"\0", b"\0"), ("n/\0".into(), "n0".into()));
        let empty = Namespace::new("n/").range(&mut RangeRequest::default());
        assert_eq!(empty, Err(Rejection::EmptyKey));
    }

    /// Fault: an operation within a nested transaction escapes the namespace.
    #[test]
    fn nested_transactions_are_mapped_in_both_directions() {
        let put = |key: &'static str| RequestOp {
            request: Some(Request::RequestPut(PutRequest {
                key: key.into(),
                ..PutRequest::default()
            })),
        };
        let nest = |key| TxnRequest {
            failure: vec![RequestOp {
                request: Some(Request::RequestTxn(TxnRequest {
                    success: vec![put(key)],
                    ..TxnRequest::default()
                })),
            }],
            ..TxnRequest::default()
        };
        let mut txn = nest("k");
        Namespace::new("n/").txn(&mut txn).unwrap();
        assert_eq!(txn, nest("n/k"));

        let kv = |key: &'static str| -> Bytes {
            let kv = KeyValue {
                key: key.into(),
                version: 3,
                ..KeyValue::default()
            };
            kv.encode_to_vec().into()
        };
        let mut kvs = vec![kv("n/k"), kv("n/l")];
        Namespace::new("n/").strip_all(&mut kvs);
        assert_eq!(kvs, [kv("k"), kv("l")]);
    }
}
