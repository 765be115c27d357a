//! Deals with a leader that can't be called.
//!
//! If two members can connect in one direction only, that connection carries the Raft messages of both. But renewals,
//! time-to-live queries and promotions are calls to the leader's peer port. A follower that can't make them would keep its
//! clients and lose their leases, so it sends them away. A leader that no voter can call hands over, because it would be the
//! only member left to serve.

use crate::state::inner::NodeInner;
use model::MemberId;
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tokio::time::sleep;

/// Time in which a member that can connect has done so. The transport tries twice a second, whatever the election timeout.
const CONNECT_TIME: Duration = Duration::from_secs(1);
/// Time between two looks at the heartbeats of a leader that can't be called.
const HEARTBEAT_POLL: Duration = Duration::from_millis(150);
/// Pause after a handover, in election timeouts. One that fails holds writes back for an election timeout.
const HANDOVER_PAUSE: u32 = 10;

support::seeded_bugs::declare! {
    /// Bugs with connections in one direction that the simulator must find.
    pub enum OneWayBug {
        /// A member that cannot renew leases keeps its clients.
        KeepsClients,
        /// The failure of the leader sends the clients of all followers away.
        DeadLeaderCounts,
        /// A member sends its clients away although it can call the leader again.
        NeverRecovers,
        /// A leader that no voter can call stays.
        UncalledLeaderStays,
        /// A leader hands over although only one voter cannot call it.
        CalledLeaderLeaves,
    }
}

pub(crate) async fn run(node: Arc<NodeInner>) {
    let follow = async {
        loop {
            sleep(CONNECT_TIME / 2).await;
            check_leader(&node).await;
        }
    };
    let lead = async {
        loop {
            sleep(node.options.election_timeout / 2).await;
            check_callers(&node).await;
        }
    };
    tokio::select! {
        biased;
        () = node.stopping() => {}
        () = follow => {}
        () = lead => {}
    }
}

#[seeded_bug(OneWayBug::KeepsClients, return)]
#[seeded_bug(OneWayBug::NeverRecovers, state.send_replace(false) => false)]
async fn check_leader(node: &NodeInner) {
    let (state, leader) = (&node.leadership.is_unreachable, unreachable_leader(node));
    let was_unreachable = *state.borrow();
    if leader.is_none() && was_unreachable {
        state.send_replace(false);
    }
    // If the leader has failed, the clients are better off waiting here for the next one.
    if let Some(leader) = leader
        && !was_unreachable
        && is_leader_alive(node, leader).await
    {
        // The connection may be about to open, or the leader may just have woken from a pause.
        sleep(CONNECT_TIME / 2).await;
        if unreachable_leader(node) == Some(leader) {
            state.send_replace(true);
        }
    }
}

/// Waits for new heartbeats of a leader that can't be called. A read would take as long as this member's dead connection stays open.
#[seeded_bug(OneWayBug::DeadLeaderCounts, return true)]
async fn is_leader_alive(node: &NodeInner, leader: MemberId) -> bool {
    let (mut last, mut count) = (node.engine.health().heartbeat_tick, 0);
    while unreachable_leader(node) == Some(leader) {
        sleep(HEARTBEAT_POLL).await;
        let tick = node.engine.health().heartbeat_tick;
        count += u32::from(std::mem::replace(&mut last, tick) != tick);
        // The first may be the last one of a leader that has just failed.
        if count == 2 {
            return true;
        }
    }
    false
}

fn unreachable_leader(node: &NodeInner) -> Option<MemberId> {
    let leader = node.leader().filter(|leader| *leader != node.member)?;
    // An ordinary learner forwards no calls.
    (!node.resources.peers.can_call(leader) && node.require_voter_or_replica().is_ok()).then_some(leader)
}

#[seeded_bug(OneWayBug::UncalledLeaderStays, return)]
async fn check_callers(node: &NodeInner) {
    if successor_if_uncalled(node).is_none() {
        return;
    }
    sleep(CONNECT_TIME).await;
    if let Some(successor) = successor_if_uncalled(node) {
        tracing::warn!(%successor, "no voter can connect to this member; transferring leadership");
        node.engine.transfer_leader(successor.0, Box::new(drop));
        sleep(HANDOVER_PAUSE * node.options.election_timeout).await;
    }
}

/// Returns the next leader, if no voter can call this one. This member can call it, so it won't hand over for the same reason.
#[seeded_bug(OneWayBug::CalledLeaderLeaves, others.any(..) => others.all(|voter| peers.is_called_by(voter.id)))]
fn successor_if_uncalled(node: &NodeInner) -> Option<MemberId> {
    let successor = MemberId(node.engine.health().successor?);
    let (peers, cluster) = (&node.resources.peers, node.state.cluster());
    let mut others = cluster.voters().filter(|voter| voter.id != node.member);
    let is_called = others.any(|voter| peers.is_called_by(voter.id));
    (!is_called && peers.can_call(successor)).then_some(successor)
}
