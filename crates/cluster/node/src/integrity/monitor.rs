//! Reports damage and the storage engine's trouble, and decides when the member stops for a repair.

use super::IntegrityBug;
use crate::jobs::Job;
use crate::shared::Shared;
use startup::repair::decide::{Reaction, Voters, react};
use startup::repair::{Damage, Part};
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::{Backend, Trouble};

/// Interval of checks. Engines record damage, but wake no thread.
const INTERVAL: Duration = Duration::from_millis(250);

/// The state that was reported last.
pub(crate) struct Monitor {
    node: Arc<Shared>,
    reported: Option<(Part, Reaction)>,
    /// Each store counts from zero.
    counted: (Weak<dyn Backend>, Trouble),
}

impl Monitor {
    pub fn new(node: Arc<Shared>) -> Monitor {
        Monitor {
            reported: None,
            counted: (Arc::downgrade(&node.store.backend()), Trouble::default()),
            node,
        }
    }

    fn count_trouble(&mut self) {
        let backend = self.node.store.backend();
        let (store, now) = (Arc::downgrade(&backend), backend.trouble());
        let before = match Weak::ptr_eq(&store, &self.counted.0) {
            true => self.counted.1,
            false => Trouble::default(),
        };
        let metrics = &self.node.integrity.metrics;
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

    fn reaction(&self, part: Part) -> Reaction {
        let node = &self.node;
        let cluster = node.state.cluster();
        // A member publishes its client URLs at its first start.
        let others = || {
            cluster
                .voters()
                .filter(|voter| voter.id != node.member && !voter.client_urls.is_empty())
        };
        let is_up =
            |id| node.options.peers.connected_for(id).is_some() || IntegrityBug::StopsWhileNeeded.is_on();
        let voters = Voters {
            all: cluster.voters().count(),
            others: others().count(),
            up: others().filter(|voter| is_up(voter.id)).count(),
        };
        react(part, voters)
    }

    fn report(&mut self, damage: &Damage, reaction: Reaction) {
        let (part, reason) = (damage.part.name(), &damage.reason);
        let before = self.reported.replace((damage.part, reaction));
        if before.map(|(part, _)| part) != Some(damage.part) {
            tracing::error!(part, reason, "found corrupt files; check the disk");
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
        let node = self.node.clone();
        let corrupt = |part: Part| node.integrity.metrics.corrupt.with_label_values(&[part.name()]);
        corrupt(Part::Store).set(i64::from(node.store_damage().is_some()));
        corrupt(Part::Log).set(i64::from(node.integrity.log.lock().is_some()));
        let Some(damage) = node.damage() else {
            self.reported = None;
            return now + INTERVAL;
        };
        let reaction = self.reaction(damage.part);
        self.report(&damage, reaction);
        if reaction == Reaction::Repair {
            node.integrity.needs_repair.send_replace(Some(damage));
        }
        now + INTERVAL
    }
}
