//! Parts of the commands that use the attribution service, which etcd and version 0.3 do not have.

use super::console;
use super::member_names::MemberNames;
use crate::exit::{Failure, Result};
use bytes::Bytes;
use rpc_client::Client;
use rpc_client::pb::quorate::attribution::v1::{OwnersRequest, OwnersResponse};

/// The servers that have the service.
pub(crate) const REQUIREMENT: &str = "Quorate with --enable-console, and no proxy with a namespace";

/// Limits of one request.
const BATCH_ITEMS: usize = 1000;
const BATCH_BYTES: usize = 256 << 10;

/// Returns `None` if the server does not have the method.
pub(crate) fn if_supported<T>(result: rpc_client::Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.is_unimplemented() => Ok(None),
        result => result.map(Some).map_err(console::failure),
    }
}

/// Returns the failure of a command that is useless without the service.
pub(crate) fn unsupported(alternative: &str) -> Failure {
    Failure::error(format!("this command needs {REQUIREMENT}. {alternative}"))
}

/// Splits items into batches that fit into a request.
pub(crate) fn batches<T>(items: &[T], bytes: impl Fn(&T) -> usize) -> std::slice::Chunks<'_, T> {
    let largest = items.iter().map(bytes).max().unwrap_or(0);
    items.chunks((BATCH_BYTES / largest.max(1)).clamp(1, BATCH_ITEMS))
}

/// Returns the owners of any number of leases and leased keys; `None` if the server does not record them.
pub(crate) async fn owners(
    client: &Client,
    leases: &[i64],
    keys: &[Bytes],
) -> Result<Option<OwnersResponse>> {
    let leases = leases.chunks(BATCH_ITEMS).map(|leases| OwnersRequest {
        leases: leases.to_vec(),
        ..Default::default()
    });
    let keys = batches(keys, Bytes::len).map(|keys| OwnersRequest {
        keys: keys.to_vec(),
        ..Default::default()
    });
    let mut whole = OwnersResponse::default();
    for request in leases.chain(keys) {
        let Some(part) = if_supported(client.owners(request).await)? else {
            return Ok(None);
        };
        whole.header = part.header;
        whole.time_ms = part.time_ms;
        whole.leases.extend(part.leases);
        whole.keys.extend(part.keys);
        add_missing(&mut whole.missing_members, part.missing_members);
    }
    Ok(Some(whole))
}

/// Adds the members that are missing from one part of a result.
pub(crate) fn add_missing(missing: &mut Vec<u64>, more: Vec<u64>) {
    missing.extend(more);
    missing.sort_unstable();
    missing.dedup();
}

/// Explains on standard error why owners are unknown or may be stale.
pub(crate) async fn note(client: &Client, is_supported: bool, missing_members: &[u64]) {
    if !is_supported {
        print_error!("Owners and times are unknown, because they need {REQUIREMENT}.");
    }
    if !missing_members.is_empty() {
        print_error!(
            "Owners may be out of date, because these members did not report: {}.",
            MemberNames::fetch(client).await.list(missing_members)
        );
    }
}
