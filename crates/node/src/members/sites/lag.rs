//! Measures the lag of a replica with read barriers, and sends its clients away if they do not complete.
//!
//! A replica cannot read its lag from the log: a heartbeat has the commit index only as far as its receiver has entries.
//! Barriers need no common clock, and work with any leader.
//!
//! A replica runs a barrier twice per election timeout, which also detects a link that has failed in only one direction.

use super::SiteBug;
use super::replica::ReplicaState;
use crate::members::MemberState;
use crate::state::core::Core;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tokio::time::{sleep, timeout};

/// Election timeouts for which a barrier may wait for a known leader. The default of `--leader-loss-timeout` is the same.
const TIMEOUTS_MAX: u32 = 3;

/// The results of the barriers. Has no clock.
#[derive(Default)]
pub(crate) struct Lag {
    /// Start of the first barrier after the last successful one.
    waiting_since: Option<Duration>,
    /// Duration of the last successful barrier.
    last: Duration,
    /// Its start. The replica has all writes that were acknowledged before.
    pub(crate) caught_up_at: Option<Duration>,
}

impl Lag {
    pub(crate) fn at(&self, now: Duration) -> Duration {
        let waited = self.waiting_since.map(|since| now.saturating_sub(since));
        waited.unwrap_or_default().max(self.last)
    }

    fn passed(&mut self, started: Duration, now: Duration) {
        (self.waiting_since, self.last) = (None, now.saturating_sub(started));
        self.caught_up_at = Some(started);
    }

    /// Returns whether a leader that is known since `known` has let the barriers wait for `limit`.
    #[seeded_bug(SiteBug::SilentWatch, return false)]
    fn is_overdue(&self, known: Duration, limit: Duration, now: Duration) -> bool {
        self.waiting_since
            .is_some_and(|since| now >= since.max(known) + limit)
    }
}

/// Passes a barrier twice in each election timeout while this member is a replica.
pub(crate) async fn run(node: Core, state: Arc<MemberState>) {
    let replica = &state.replica;
    let measure = async {
        let (started, mut has_served) = (node.clock.now(), false);
        loop {
            let next = sleep(node.options.election_timeout / 2);
            let is_stranded = is_stranded(&node, started);
            replica.is_stranded.send_replace(is_stranded);
            has_served |= is_stranded || node.notifiers.ready.is_set();
            if !node.is_replica() {
                *replica.lag.lock() = Lag::default();
                node.set_behind_leader(false);
                node.until_change(|| node.is_learner()).await;
            } else if has_served {
                pass_barrier(&node, replica).await;
            }
            next.await;
        }
    };
    tokio::select! {
        biased;
        () = node.stopping() => {}
        () = measure => {}
    }
}

#[seeded_bug(SiteBug::StrandedReplicaWaits, return false)]
fn is_stranded(node: &Core, started: Duration) -> bool {
    node.is_replica()
        && node.leader().is_none()
        && node.clock.now() >= started + TIMEOUTS_MAX * node.options.election_timeout
}

async fn pass_barrier(node: &Core, replica: &ReplicaState) {
    let (started, limit) = (node.clock.now(), TIMEOUTS_MAX * node.options.election_timeout);
    replica.lag.lock().waiting_since.get_or_insert(started);
    let mut barrier = pin!(node.read_barrier());
    loop {
        let result = timeout(node.options.heartbeat, &mut barrier).await;
        let (now, mut lag) = (node.clock.now(), replica.lag.lock());
        // Without a leader, the gateway decides after its own timeout.
        let known = node.leader().and(node.leadership.elected_at());
        if matches!(result, Ok(Ok(()))) {
            lag.passed(started, now);
            if lag.last < limit {
                node.set_behind_leader(false);
            }
        } else if known.is_some_and(|known| lag.is_overdue(known, limit, now)) {
            node.set_behind_leader(true);
        }
        if result.is_ok() {
            return;
        }
    }
}
