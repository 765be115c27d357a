//! The types of requests.

use api::methods::Rpc;
use model::Request;
use model::pb::etcdserverpb as pb;
use prost_reflect::{DescriptorPool, MessageDescriptor};
use std::sync::LazyLock;

/// A request for keys.
#[derive(Clone, Copy)]
pub(crate) enum KvRequest<'a> {
    Range(&'a pb::RangeRequest),
    Put(&'a pb::PutRequest),
    DeleteRange(&'a pb::DeleteRangeRequest),
    Txn(&'a pb::TxnRequest),
    Watch(&'a pb::WatchCreateRequest),
}

impl<'a> KvRequest<'a> {
    /// Returns the request of a log entry, if it is one for keys.
    pub(crate) fn of(request: &'a Request) -> Option<KvRequest<'a>> {
        match request {
            Request::Range(range) => Some(KvRequest::Range(range)),
            Request::Put(put) => Some(KvRequest::Put(put)),
            Request::DeleteRange(delete) => Some(KvRequest::DeleteRange(delete)),
            Request::Txn(txn) => Some(KvRequest::Txn(txn)),
            _ => None,
        }
    }
}

/// Returns the type of the requests of a method with these names, if the descriptors contain it.
fn find_request(service: &str, method: &str) -> Option<MessageDescriptor> {
    // The descriptors are compiled into the program.
    static POOL: LazyLock<DescriptorPool> =
        LazyLock::new(|| DescriptorPool::decode(api::DESCRIPTORS).unwrap_or_default());
    let service = POOL.get_service_by_name(service)?;
    let found = service.methods().find(|found| found.name() == method)?;
    Some(found.input())
}

/// Returns the type of a method's requests, if the descriptors contain it.
pub fn request_descriptor(method: Rpc) -> Option<MessageDescriptor> {
    static REQUESTS: LazyLock<Vec<Option<MessageDescriptor>>> = LazyLock::new(|| {
        let request = |method: &Rpc| find_request(method.service().name(), method.name());
        Rpc::ALL.iter().map(request).collect()
    });
    REQUESTS.get(method as usize)?.clone()
}
