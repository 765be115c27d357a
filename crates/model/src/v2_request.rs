//! Entries of etcd's v2 API, which members of version 3.5 still write.

use prost::Message;

/// Request of the v2 API: the fields that matter for members and the cluster version.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct V2Request {
    /// Unique id in the cluster.
    #[prost(uint64, tag = "1")]
    pub id: u64,
    /// Such as `PUT`.
    #[prost(string, tag = "2")]
    pub method: String,
    /// Key in the v2 store.
    #[prost(string, tag = "3")]
    pub path: String,
    /// New value.
    #[prost(string, tag = "4")]
    pub value: String,
}

/// The part of `InternalRaftRequest` that contained these requests until etcd 3.6.
#[derive(Clone, PartialEq, Message)]
struct InternalRaftRequest {
    #[prost(message, optional, tag = "2")]
    v2: Option<V2Request>,
}

impl V2Request {
    /// Decodes a raft entry, which is the request itself or an `InternalRaftRequest` with it. Returns `None` for any
    /// other entry.
    pub fn from_entry(entry: &[u8]) -> Option<V2Request> {
        let bare = V2Request::decode(entry).ok();
        let contained = || InternalRaftRequest::decode(entry).ok()?.v2;
        let methods = ["PUT", "POST", "DELETE", "QGET", "SYNC"];
        let is_valid = |request: &V2Request| methods.contains(&request.method.as_str());
        bare.filter(is_valid).or_else(|| contained().filter(is_valid))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pb::etcdserverpb::PutRequest;
    use crate::{Command, Request};

    #[test]
    fn both_forms_are_decoded() {
        let request = V2Request {
            id: 7,
            method: "PUT".into(),
            path: "/0/version".into(),
            value: "3.5.0".into(),
        };
        let bare = request.encode_to_vec();
        let contained = InternalRaftRequest {
            v2: Some(request.clone()),
        }
        .encode_to_vec();
        for entry in [bare, contained] {
            assert!(Command::decode(entry.clone().into()).is_err());
            assert_eq!(V2Request::from_entry(&entry), Some(request.clone()));
        }
    }

    #[test]
    fn other_entries_are_not_requests_of_the_v2_api() {
        let put = Command::new(1, Request::Put(PutRequest::default())).encode();
        for entry in [&put[..], b"", b"\xff", b"\x0a\x00"] {
            assert_eq!(V2Request::from_entry(entry), None, "{entry:?}");
        }
    }
}
