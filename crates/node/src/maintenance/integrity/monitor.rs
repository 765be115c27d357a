//! Reports damage and the storage engine's trouble, and decides when the member stops for a repair.

use super::turns::{Turn, announcement};
use super::{Integrity, IntegrityBug};
use crate::OverlapBug;
use crate::jobs::job::Job;
use crate::state::core::Core;
use model::MemberEvent;
use startup::repair::decide::{Reaction, Voters, react};
use startup::repair::{Damage, Part};
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::{Backend, Trouble};
use support::seeded_bugs::seeded_bug;

/// Interval of checks without a known problem. Engines record damage, but wake no thread.
const QUIET_INTERVAL: Duration = Duration::from_secs(1);
/// Interval of checks while there is damage, or while the engine has stopped its writes.
const INTERVAL: Duration = Duration::from_millis(250);

/// The state that was reported last.
pub(crate) struct Monitor {
    node: Core,
    integrity: Arc<Integrity>,
    reported: Option<(Part, Reaction)>,
    /// Each store counts from zero.
    counted: (Weak<dyn Backend>, Trouble),
    next_handover: Duration,
}

impl Monitor {
    pub(crate) fn new(node: Core, integrity: Arc<Integrity>) -> Monitor {
        Monitor {
            reported: None,
            next_handover: Duration::ZERO,
            counted: (Arc::downgrade(&node.store.backend()), Trouble::default()),
            node,
            integrity,
        }
    }

    fn count_trouble(&mut self) {
        let backend = self.node.store.backend();
        let (store, now) = (Arc::downgrade(&backend), backend.trouble());
        let before = match Weak::ptr_eq(&store, &self.counted.0) {
            true => self.counted.1,
            false => Trouble::default(),
        };
        let metrics = &self.integrity.metrics;
        metrics
            .warnings
            .inc_by(now.warnings.saturating_sub(before.warnings));
        metrics.errors.inc_by(now.errors.saturating_sub(before.errors));
        metrics
            .write_stalls
            .inc_by(now.write_stalls.saturating_sub(before.write_stalls));
        metrics.is_stalled.set(i64::from(now.is_stalled));
        self.counted = (store, now);
    }

    #[seeded_bug(IntegrityBug::StopsWhileNeeded, is_up(voter.id) => true)]
    #[seeded_bug(IntegrityBug::StopsWhileNeeded, node.engine.health().is_needed => false)]
    #[seeded_bug(OverlapBug::HangingMemberCounts, node.engine.health().is_needed => false)]
    fn reaction(&self, part: Part) -> Reaction {
        let node = &self.node;
        let cluster = node.state.cluster();
        // A member publishes its client URLs at its first start.
        let others = || {
            cluster
                .voters()
                .filter(|voter| voter.id != node.member && !voter.client_urls.is_empty())
        };
        let is_up = |id| node.resources.peers.connected_for(id).is_some();
        let all = cluster.voters().count();
        let mut up = others().filter(|voter| is_up(voter.id)).count();
        // A connected member may be paused, far behind, or have a hanging disk.
        if node.engine.health().is_needed {
            up = up.min(all / 2);
        }
        let others = others().count();
        react(part, Voters { all, others, up })
    }

    /// Returns whether this member may stop now. Announces that it wants to, if no other member has.
    #[seeded_bug(OverlapBug::RepairsTogether, return true)]
    fn has_turn(&self, now: Duration) -> bool {
        let node = &self.node;
        let is_voter = node.state.cluster().voters().any(|voter| voter.id == node.member);
        if !is_voter {
            return true;
        }
        // Before that, the log may still replay an announcement of an earlier process.
        if !node.notifiers.ready.is_set() {
            return false;
        }
        let turn = self
            .integrity
            .turns
            .lock()
            .next(now, node.options.election_timeout);
        if turn == Turn::Announce {
            // A lost announcement is repeated.
            let _ = node
                .as_voter()
                .and_then(|voter| voter.submit([announcement(node.member)]));
        }
        turn == Turn::Stop
    }

    /// Hands leadership over if enough members are connected. A damaged store yields no snapshot, so a member that needs
    /// one would never catch up.
    fn hand_over(&mut self, now: Duration) {
        let (node, cluster) = (&self.node, self.node.state.cluster());
        let is_up = |id| id == node.member || node.resources.peers.connected_for(id).is_some();
        let up = cluster.voters().filter(|voter| is_up(voter.id)).count();
        if let Some(successor) = node.engine.health().successor
            && up > cluster.voters().count() / 2 + 1
            && now >= self.next_handover
        {
            self.next_handover = now + 10 * node.options.election_timeout;
            node.engine.transfer_leader(successor, Box::new(drop));
        }
    }

    fn report(&mut self, damage: &Damage, reaction: Reaction) {
        let (part, reason) = (damage.part.name(), &damage.reason);
        let before = self.reported.replace((damage.part, reaction));
        if before.map(|(part, _)| part) != Some(damage.part) {
            tracing::error!(part, reason, "found corrupt files; check the disk");
            let reason = reason.clone();
            self.node
                .events
                .record(MemberEvent::CorruptFiles { part, reason });
        }
        match reaction {
            _ if before == self.reported => {}
            Reaction::Repair => {}
            Reaction::Needed => tracing::warn!(
                part,
                "repair postponed until more members are up: the cluster needs this member's vote"
            ),
            Reaction::Alone => tracing::error!(
                part,
                "no other member can repair this one; it keeps its files and serves what it can read. Try to save a \
                 snapshot before it stops, and restore from that or from a backup"
            ),
        }
    }
}

impl Job for Monitor {
    fn turn(&mut self, now: Duration) -> Duration {
        self.count_trouble();
        let node = &self.node;
        let corrupt = |part: Part| self.integrity.metrics.corrupt.with_label_values(&[part.name()]);
        corrupt(Part::Store).set(i64::from(self.integrity.store_damage().is_some()));
        corrupt(Part::Log).set(i64::from(self.integrity.log.lock().is_some()));
        let connected_for = |member| node.resources.peers.connected_for(member);
        self.integrity
            .turns
            .lock()
            .expire(now, node.options.election_timeout, connected_for);
        let Some(damage) = self.integrity.damage() else {
            self.reported = None;
            let (_, trouble) = self.counted;
            return now
                + if trouble.is_stalled {
                    INTERVAL
                } else {
                    QUIET_INTERVAL
                };
        };
        let reaction = self.reaction(damage.part);
        self.report(&damage, reaction);
        match reaction {
            Reaction::Repair if self.has_turn(now) => {
                drop(self.integrity.needs_repair.send_replace(Some(damage)))
            }
            Reaction::Needed if damage.part == Part::Store => self.hand_over(now),
            _ => {}
        }
        now + INTERVAL
    }
}
