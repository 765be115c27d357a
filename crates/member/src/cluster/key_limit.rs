//! Learns the longest key that the storage engines of the other members can store. A longer one would stop them.

use model::MemberId;
use node::{Peers as _, WeakHandle};
use peer::rafthttp::Peers;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Interval of checks while a member has not answered on its present connection.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// Interval of checks otherwise. A new connection ends the wait; a removal, which can only raise the limit, does not.
const INTERVAL: Duration = Duration::from_secs(5);

/// Asks each member once for each connection, because it changes its engine only with a restart. The answer of a member
/// that is down remains valid. Ends with the node.
pub(crate) async fn follow(node: WeakHandle, peers: Peers) {
    let mut answers: BTreeMap<MemberId, (Instant, u64)> = BTreeMap::new();
    let mut connections = peers.connections();
    loop {
        let members = peers.members();
        answers.retain(|member, _| members.contains(member));
        let is_due = |member: &MemberId| {
            let age = answers
                .get(member)
                .map_or(Duration::MAX, |(asked, _)| asked.elapsed());
            peers
                .connected_for(*member)
                .is_some_and(|connected| connected < age)
        };
        let due = Vec::from_iter(members.iter().copied().filter(is_due));
        // A member that has run etcd counts as connected only a little after its connection was reported.
        let is_settled = due.is_empty() && peers.etcd_members() == 0;
        let asked = Instant::now();
        let engines =
            futures::future::join_all(due.iter().map(|member| peers.store_engine_of(*member))).await;
        for (member, engine) in due.into_iter().zip(engines) {
            if let Ok(engine) = engine {
                answers.insert(
                    member,
                    (asked, engine.map_or(u64::MAX, |engine| engine.key_bytes_max)),
                );
            }
        }
        let limit = answers
            .values()
            .map(|(_, limit)| *limit)
            .min()
            .unwrap_or(u64::MAX);
        match node.upgrade() {
            Some(node) => node
                .maintenance()
                .limit_key_bytes(usize::try_from(limit).unwrap_or(usize::MAX)),
            None => return,
        }
        let pause = if is_settled { INTERVAL } else { RETRY_INTERVAL };
        // `peers` keeps the sender.
        let _ = tokio::time::timeout(pause, connections.changed()).await;
    }
}
