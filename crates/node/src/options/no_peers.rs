//! The network of a member that reaches no others, for the tests of this workspace.

use crate::{BoxFuture, Peers, Result};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::{LeaseId, MemberId, Rejection};
use raft_engine::{Checkpoint, Transport};
use std::time::Duration;

/// Drops all messages, and fails all requests.
pub struct NoPeers;

fn no_leader<T: Send + 'static>() -> BoxFuture<Result<T>> {
    Box::pin(std::future::ready(Err(Rejection::NoLeader.into())))
}

impl Peers for NoPeers {
    fn renew_leases(&self, _: MemberId, _: &[LeaseId]) -> BoxFuture<Result<Vec<i64>>> {
        no_leader()
    }

    fn time_to_live(
        &self,
        _: MemberId,
        _: pb::LeaseTimeToLiveRequest,
    ) -> BoxFuture<Result<pb::LeaseTimeToLiveResponse>> {
        no_leader()
    }

    fn promote(&self, _: MemberId, _: MemberId, _: Option<String>) -> BoxFuture<Result<Vec<pb::Member>>> {
        no_leader()
    }

    fn version(&self, _: MemberId) -> BoxFuture<Option<String>> {
        Box::pin(std::future::ready(None))
    }

    fn connected_for(&self, _: MemberId) -> Option<Duration> {
        None
    }

    fn members_changed(&self, _: &[pb::Member]) {}
}

impl Transport for NoPeers {
    fn send(&self, _: u64, _: Vec<Bytes>) {}

    fn send_snapshot(&self, _: u64, _: Bytes, _: Checkpoint) {}
}
