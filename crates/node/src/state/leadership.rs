//! Current leader and role of this member. Updated by the raft thread.

use crate::options::environment::Clock;
use model::MemberId;
use parking_lot::Mutex;
use raft_engine::{LeaderChange, Role};
use std::time::Duration;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, watch};

pub(crate) struct LeadershipState {
    clock: Clock,
    state: Mutex<State>,
    leader: watch::Sender<Option<MemberId>>,
    /// A `watch` wakes its receivers in random order, which the simulator cannot repeat.
    changed: Notify,
    /// Whether this member is far behind the leader, or otherwise unfit to serve.
    pub(crate) lagging: watch::Sender<bool>,
    /// Whether calls cannot reach the leader, although Raft messages do.
    pub(crate) is_unreachable: watch::Sender<bool>,
}

#[derive(Clone, Copy)]
struct State {
    role: Role,
    term: u64,
    leader: Option<MemberId>,
    /// Time at which the current or last leader became known; `None` before the first.
    elected_at: Option<Duration>,
    /// Time since which no leader is known.
    leaderless_since: Option<Duration>,
}

impl LeadershipState {
    pub(crate) fn new(clock: Clock) -> LeadershipState {
        let state = State {
            role: Role::Follower,
            term: 0,
            leader: None,
            elected_at: None,
            leaderless_since: Some(Duration::ZERO),
        };
        LeadershipState {
            clock,
            state: Mutex::new(state),
            leader: watch::Sender::new(None),
            changed: Notify::new(),
            lagging: watch::Sender::new(false),
            is_unreachable: watch::Sender::new(false),
        }
    }

    /// Records a change. Returns whether a new leader is known.
    pub(crate) fn update(&self, change: &LeaderChange) -> bool {
        let now = self.clock.now();
        let leader = (change.leader != 0).then_some(MemberId(change.leader));
        let new_leader = {
            let mut state = self.state.lock();
            let new_leader = leader.is_some() && (leader != state.leader || change.term != state.term);
            if new_leader {
                state.elected_at = Some(now);
            }
            if leader.is_some() {
                state.leaderless_since = None;
            } else {
                state.leaderless_since.get_or_insert(now);
            }
            state.leader = leader;
            state.role = change.role;
            state.term = change.term;
            new_leader
        };
        let replace = |known: &mut Option<MemberId>| std::mem::replace(known, leader) != leader;
        if self.leader.send_if_modified(replace) {
            self.changed.notify_waiters();
        }
        new_leader
    }

    /// Returns the term that this member leads in, or `None` if it is not leader.
    pub(crate) fn leading_term(&self) -> Option<u64> {
        let state = self.state.lock();
        (state.role == Role::Leader).then_some(state.term)
    }

    /// Returns the time at which the last known leader was elected.
    pub(crate) fn elected_at(&self) -> Option<Duration> {
        self.state.lock().elected_at
    }

    /// Returns whether no leader has been known since `start` or earlier.
    pub(crate) fn leaderless_since(&self, start: Duration) -> bool {
        self.state
            .lock()
            .leaderless_since
            .is_some_and(|since| since <= start)
    }

    /// Completes at the first change of the leader after this call.
    pub(crate) fn changed(&self) -> Notified<'_> {
        self.changed.notified()
    }

    /// Subscribes to changes of the leader.
    pub(crate) fn watch(&self) -> watch::Receiver<Option<MemberId>> {
        self.leader.subscribe()
    }
}
