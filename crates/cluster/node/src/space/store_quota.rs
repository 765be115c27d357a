//! The quota of the whole store, and the members that enforce it.
//!
//! Every voter compares each applied write with its quota. A learner therefore forwards all writes: if it rejected the last
//! ones itself, the voters would never raise the alarm.

use crate::state::fitness::Problem;
use crate::state::shared::Shared;
use crate::{GuestBug, Handle};
use seeded_bugs::seeded_bug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

const UNLIMITED: u64 = u64::MAX;

pub(crate) struct StoreQuota {
    bytes: AtomicU64,
    /// Whether the value stands for that of the voters. It may then be outdated.
    is_inherited: AtomicBool,
}

impl StoreQuota {
    pub fn new(bytes: Option<u64>) -> StoreQuota {
        StoreQuota {
            bytes: AtomicU64::new(bytes.unwrap_or(UNLIMITED)),
            is_inherited: AtomicBool::new(false),
        }
    }

    pub fn bytes(&self) -> Option<u64> {
        Some(self.bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes != UNLIMITED)
    }

    fn is_inherited(&self) -> bool {
        self.is_inherited.load(Ordering::Relaxed)
    }
}

impl Shared {
    /// Returns whether a write beyond the quota of this member fails, and raises the alarm.
    #[seeded_bug(GuestBug::LearnerRejectsWrites, return true)]
    pub fn enforces_quota(&self) -> bool {
        self.votes() && !(self.quota.is_inherited() && self.options.peers.has_etcd_members())
    }

    /// Returns the message of a learner whose voters accept more data than its own quota allows.
    #[seeded_bug(GuestBug::FullLearnerServes, return None)]
    fn outgrown_quota(&self) -> Option<String> {
        let quota = self.quota.bytes().filter(|_| !self.quota.is_inherited())?;
        // Voters with the same quota exceed it a little too. They then serve reads and deletes, and so must this member.
        let is_outgrown = self.state.store.sizes().in_use > quota.saturating_add(quota / 10)
            && !self.state.alarms().no_space();
        (is_outgrown && self.is_learner()).then(|| {
            format!("the data exceeds this learner's --quota-backend-bytes of {quota}; restart it with the quota of the voters")
        })
    }
}

impl Handle {
    /// Replaces the quota of the options, which must have one, with that of the voters. This member then enforces it only
    /// as a voter in a cluster without etcd.
    pub fn inherit_quota(&self, bytes: Option<u64>) {
        let quota = &self.node.quota;
        quota.is_inherited.store(true, Ordering::Relaxed);
        quota.bytes.store(bytes.unwrap_or(UNLIMITED), Ordering::Relaxed);
        self.node
            .metrics
            .quota
            .set(bytes.map_or(-1, |bytes| bytes as i64));
    }
}

/// Sends the clients of a learner away while its own quota is too small.
pub(crate) async fn monitor(node: Arc<Shared>) {
    while node.options.quota_bytes.is_some() {
        tokio::select! {
            biased;
            () = node.stopping() => return,
            () = tokio::time::sleep(node.options.election_timeout) => {}
        }
        node.set_problem(Problem::Quota, node.outgrown_quota());
    }
}
