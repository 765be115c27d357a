//! Descriptors of the API.

use prost_reflect::{DescriptorPool, MethodDescriptor};
use std::sync::LazyLock;

/// Descriptors of all messages and services in proto/.
pub(super) static POOL: LazyLock<DescriptorPool> =
    LazyLock::new(|| DescriptorPool::decode(api::DESCRIPTORS).expect("the build compiled the descriptors"));

/// Returns the method with a name such as `KV/Range`, or `None` if there is none.
pub fn method(name: &str) -> Option<MethodDescriptor> {
    let (service, method) = name.split_once('/')?;
    let service = POOL.get_service_by_name(&format!("etcdserverpb.{service}"))?;
    service.methods().find(|candidate| candidate.name() == method)
}

/// Returns whether the method only reads. Adjacent reads are sent concurrently.
pub(crate) fn only_reads(method: &MethodDescriptor) -> bool {
    matches!(
        method.name(),
        "Range"
            | "RangeStream"
            | "LeaseTimeToLive"
            | "LeaseLeases"
            | "MemberList"
            | "HashKV"
            | "Status"
            | "AuthStatus"
            | "UserGet"
            | "UserList"
            | "RoleGet"
            | "RoleList"
    )
}
