//! Finds out whether the destination of a mirror overlaps its source, where `--prune` would delete original keys.

use bytes::Bytes;
use model::Rejection;
use rpc_client::pb::etcdserverpb::{
    LeaseGrantRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, RangeRequest,
};
use rpc_client::{Client, Result, outlast_outage};
use std::hash::{BuildHasher, RandomState};

/// TTL of the lease that marks the destination, in seconds.
const MARK_TTL: i64 = 60;

/// The keys with a prefix in a cluster.
#[derive(Clone, Copy)]
pub(crate) struct Side<'a> {
    pub(crate) client: &'a Client,
    pub(crate) prefix: &'a Bytes,
}

impl Side<'_> {
    /// Returns the cluster ID, from a linearizable read that the user of a mirror is permitted.
    async fn cluster_id(self) -> Result<u64> {
        let request = RangeRequest {
            // The least key is one zero byte.
            key: self.prefix.clone().max(Bytes::from_static(&[0])),
            count_only: true,
            ..Default::default()
        };
        let response = outlast_outage(|| self.client.range(request.clone())).await?;
        Ok(response.header.unwrap_or_default().cluster_id)
    }
}

/// Returns whether both sides are in one cluster, and one contains the other.
pub(crate) async fn overlaps(source: Side<'_>, destination: Side<'_>) -> Result<bool> {
    let is_nested =
        source.prefix.starts_with(destination.prefix) || destination.prefix.starts_with(source.prefix);
    if !is_nested || source.cluster_id().await? != destination.cluster_id().await? {
        return Ok(false);
    }
    // Clusters that were started with the same flags have equal IDs, and so have their members.
    loop {
        match outlast_outage(|| shares_leases(source, destination)).await {
            Err(error) if error.is(Rejection::LeaseNotFound) => {}
            result => return result,
        }
    }
}

/// Returns whether a new lease of the destination appears in the source. Unlike a key, it needs no permission and leaves
/// no history. Fails with `LeaseNotFound` if it has expired meanwhile, because its absence then proves nothing.
async fn shares_leases(source: Side<'_>, destination: Side<'_>) -> Result<bool> {
    // Twin clusters could choose equal IDs themselves.
    let id = (RandomState::new().hash_one(()) >> 1).max(1).cast_signed();
    destination
        .client
        .lease_grant(LeaseGrantRequest { ttl: MARK_TTL, id })
        .await?;
    // After this read, the source's member has applied the grant if it ever will.
    source.cluster_id().await?;
    let found = source
        .client
        .lease_time_to_live(LeaseTimeToLiveRequest { id, keys: false })
        .await;
    destination.client.lease_revoke(LeaseRevokeRequest { id }).await?;
    Ok(found?.granted_ttl > 0)
}
