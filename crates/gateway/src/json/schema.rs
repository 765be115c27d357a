//! Message types of the methods, and the conversion of requests from JSON to protobuf.

use super::encoder::JsonEncoder;
use super::error::malformed;
use super::layout::Layout;
use super::message_bytes::MessageBytes;
use super::{lost_parts, spellings, unknown_names};
use api::methods::{Effect, Rpc};
use prost::Message;
use prost_reflect::{DescriptorPool, DeserializeOptions, DynamicMessage, MessageDescriptor};
use std::sync::LazyLock;
use tonic::Status;

/// Message types of a method.
pub(super) struct Schema {
    /// The gRPC path of the method.
    pub(super) path: http::Uri,
    request: MessageDescriptor,
    response: Layout,
    is_write: bool,
}

/// The schemas of [`Rpc::ALL`].
static SCHEMAS: LazyLock<Vec<Option<Schema>>> = LazyLock::new(|| {
    // The descriptors are compiled into the program. Without them, every path responds with "Not Found".
    let pool = DescriptorPool::decode(api::DESCRIPTORS).unwrap_or_default();
    Rpc::ALL.iter().map(|method| load(&pool, *method)).collect()
});

/// Returns the message types of a method, if the descriptors contain it.
pub(super) fn find(method: Rpc) -> Option<&'static Schema> {
    SCHEMAS.get(method as usize)?.as_ref()
}

fn load(pool: &DescriptorPool, rpc: Rpc) -> Option<Schema> {
    let (service, name) = (pool.get_service_by_name(rpc.service().name())?, rpc.name());
    let method = service.methods().find(|candidate| candidate.name() == name)?;
    Some(Schema {
        path: format!("/{}/{name}", service.full_name()).parse().ok()?,
        request: method.input(),
        response: Layout::new(&method.output())?,
        is_write: rpc.rules().effect != Effect::None,
    })
}

impl Schema {
    /// Converts a JSON request to protobuf. Empty input is an empty message. Fields can have their .proto name or be in
    /// camel case. Unknown fields are ignored, and so is text after the object, as in etcd. But a write is rejected if it
    /// would lose something that its sender has meant.
    pub(crate) fn decode_request(&self, json: &[u8]) -> Result<Vec<u8>, Status> {
        if json.iter().all(u8::is_ascii_whitespace) {
            return Ok(Vec::new());
        }
        if self.is_write {
            lost_parts::check(&self.request, json).map_err(malformed)?;
        }
        let options = DeserializeOptions::new().deny_unknown_fields(self.is_write);
        let text = || serde_json::Deserializer::from_slice(json);
        let message = DynamicMessage::deserialize_with_options(self.request.clone(), &mut text(), &options);
        let error = match message {
            Ok(message) => return Ok(message.encode_to_vec()),
            Err(error) => error,
        };
        // Only requests with an unusual spelling, and writes with unknown names, pay for a second pass.
        let mut tree = match text().into_iter().next() {
            Some(Ok(tree)) => tree,
            Some(Err(syntax)) if self.is_write => return Err(malformed(syntax)),
            _ => return Err(malformed(error)),
        };
        let has_removed =
            self.is_write && unknown_names::remove(&self.request, &mut tree).map_err(malformed)?;
        if !spellings::normalize(&self.request, &mut tree) && !has_removed {
            return Err(malformed(error));
        }
        let message = DynamicMessage::deserialize_with_options(self.request.clone(), tree, &options);
        Ok(message.map_err(malformed)?.encode_to_vec())
    }

    /// Returns an upper bound for the memory that converting a request needs: the library first builds a tree of it.
    pub(crate) fn conversion_bytes(json: &[u8]) -> usize {
        /// A value in a list, with the spare capacity of the list.
        const VALUE: usize = 128;
        /// The fields of a message that is not empty.
        const FIELDS: usize = 1024;
        let (mut values, mut members) = (0, 0);
        for byte in json {
            values += usize::from(matches!(byte, b'{' | b'[' | b','));
            members += usize::from(*byte == b':');
        }
        let messages = members.min(values);
        2 * json.len() + values * VALUE + messages * FIELDS
    }

    /// Starts the conversion of a response.
    pub(crate) fn encoder(&'static self, response: MessageBytes) -> JsonEncoder {
        JsonEncoder::new(&self.response, response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use model::pb::etcdserverpb as pb;
    use model::pb::etcdserverpb::compare::TargetUnion;
    use model::pb::etcdserverpb::{request_op, watch_request};

    fn request<T: Message + Default>(method: Rpc, json: &str) -> T {
        T::decode(&find(method).unwrap().decode_request(json.as_bytes()).unwrap()[..]).unwrap()
    }

    fn response(method: Rpc, message: impl Message) -> String {
        let message = Bytes::from(message.encode_to_vec());
        let mut json = String::new();
        let mut encoder = find(method).unwrap().encoder(message.into());
        assert!(encoder.write(&mut json, usize::MAX).unwrap());
        json
    }

    #[test]
    fn fields_can_have_proto_names_or_be_in_camel_case() {
        for json in [
            r#"{"key":"Zm9v","range_end":"Zm9w","min_mod_revision":"7","sort_order":"DESCEND","bogus":1}"#,
            r#"{"key":"Zm9v","rangeEnd":"Zm9w","minModRevision":7,"sortOrder":2}"#,
        ] {
            let range: pb::RangeRequest = request(Rpc::Range, json);
            assert_eq!((&range.key[..], &range.range_end[..]), (&b"foo"[..], &b"fop"[..]));
            assert_eq!((range.min_mod_revision, range.sort_order), (7, 2));
        }
    }

    #[test]
    fn bytes_accept_both_base64_alphabets_with_or_without_padding() {
        for text in ["+/8=", "+/8", "-_8=", "-_8"] {
            let put: pb::PutRequest = request(Rpc::Put, &format!(r#"{{"key":"{text}"}}"#));
            assert_eq!(put.key[..], [0xfb, 0xff], "{text}");
        }
    }

    #[test]
    fn unusual_spellings_mean_the_same_at_any_depth() {
        let txn = |fields: &str, rest: &str| -> pb::TxnRequest {
            let json = format!(
                r#"{{"failure":[{{"requestTxn":{{"success":[{{"request_range":{{{fields}}}}}]}}}}]}}"#
            );
            request(Rpc::Txn, &(json + rest))
        };
        assert_eq!(
            txn(
                r#""key":"Zm\r\n9v\n","rangeEnd":"YQ==\n","limit":"1e+06","revision":"7.0","sort_order":2.0"#,
                "}"
            ),
            txn(
                r#""key":"Zm9v","rangeEnd":"YQ==","limit":1000000,"revision":7,"sort_order":2"#,
                ""
            ),
        );
    }

    #[test]
    fn oneof_members_are_fields_of_their_message() {
        let txn: pb::TxnRequest = request(
            Rpc::Txn,
            r#"{"compare":[{"target":"CREATE","result":"EQUAL","key":"Zm9v","create_revision":"0"}],
                "success":[{"requestPut":{"key":"Zm9v"}},{"request_range":{"key":"Zm9v"}}]}"#,
        );
        assert_eq!(txn.compare[0].target_union, Some(TargetUnion::CreateRevision(0)));
        assert!(matches!(
            txn.success[0].request,
            Some(request_op::Request::RequestPut(_))
        ));
        let watch: pb::WatchRequest = request(Rpc::Watch, r#"{"create_request":{"key":"Zm9v"}}"#);
        assert!(matches!(
            watch.request_union,
            Some(watch_request::RequestUnion::CreateRequest(_))
        ));
        let _: pb::WatchRequest = request(Rpc::Watch, r#"{"progress_request":{}}"#);
    }

    #[test]
    fn an_empty_body_is_an_empty_message_and_invalid_json_is_rejected() {
        let status: pb::StatusRequest = request(Rpc::Status, " \n");
        assert_eq!(status, pb::StatusRequest {});
        for json in [
            "{",
            "[]",
            r#"{"key":"!\n"}"#,
            r#"{"limit":"x"}"#,
            r#"{"limit":"1.5"}"#,
            r#"{"limit":"1e17"}"#,
        ] {
            let error = find(Rpc::Range)
                .unwrap()
                .decode_request(json.as_bytes())
                .unwrap_err();
            assert_eq!(error.code(), tonic::Code::InvalidArgument, "{json}");
        }
    }

    #[test]
    fn responses_match_etcds_json() {
        let header = pb::ResponseHeader {
            cluster_id: 14841639068965178418,
            member_id: 1,
            revision: 2,
            raft_term: 2,
        };
        let kv = model::encode_key_value(b"foo", 2, 2, 1, b"bar", 0);
        let range = pb::RangeResponse {
            header: Some(header),
            kvs: vec![kv.clone()],
            count: 1,
            more: false,
        };
        assert_eq!(
            response(Rpc::Range, range),
            r#"{"header":{"cluster_id":"14841639068965178418","member_id":"1","revision":"2","raft_term":"2"},"kvs":[{"key":"Zm9v","create_revision":"2","mod_revision":"2","version":"1","value":"YmFy"}],"count":"1"}"#
        );
        let event = model::encode_event(model::EventKind::Delete, &kv, b"");
        let watch = pb::WatchResponse {
            header: Some(Default::default()),
            created: true,
            events: vec![event],
            ..Default::default()
        };
        assert_eq!(
            response(Rpc::Watch, watch),
            r#"{"header":{},"created":true,"events":[{"type":"DELETE","kv":{"key":"Zm9v","create_revision":"2","mod_revision":"2","version":"1","value":"YmFy"}}]}"#
        );
        let member = pb::Member {
            id: 5,
            peer_urls: vec!["http://a:1".into()],
            ..Default::default()
        };
        let list = pb::MemberListResponse {
            header: None,
            members: vec![member],
        };
        assert_eq!(
            response(Rpc::MemberList, list),
            r#"{"members":[{"ID":"5","peerURLs":["http://a:1"]}]}"#
        );
        let hash = pb::HashKvResponse {
            hash: u32::MAX,
            compact_revision: -1,
            ..Default::default()
        };
        assert_eq!(
            response(Rpc::HashKv, hash),
            r#"{"hash":4294967295,"compact_revision":"-1"}"#
        );
    }
}
