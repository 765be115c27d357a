//! No revision has two meanings: a restored or forced member serves only above all revisions that the run has reached.

use super::steps::Operator;
use crate::host::VOTERS;
use crate::oracle::Check;
use crate::world::time::SECOND;
use mvcc::Read;
use node::Environment;
use state_machine::membership::next_revision::{MARGIN, lowest_at};
use std::sync::atomic::Ordering;

impl Operator<'_> {
    /// Notes that the volume of a host is about to continue without writes of other volumes. If it `has_partners`, one of them
    /// may have led the recovery long ago.
    pub(super) fn expect_raise(&mut self, host: usize, has_partners: bool) {
        self.sim.outbox.asks_capabilities.store(true, Ordering::Relaxed);
        let by_clock = lowest_at(self.sim.hosts[host].clock.time_of_day().as_millis() as u64);
        let histories = self.sim.histories.all.iter();
        let reached = histories.map(|history| history.shared.lock().checker.kv_model.revision);
        // Nothing can tell a member of an earlier recovery by a clock that was ahead of its own.
        let is_knowable = |revision: &i64| *revision < MARGIN || (!has_partners && *revision < by_clock);
        self.sim.hosts[host].volume.must_exceed = reached.filter(is_knowable).max();
    }

    /// Forces a member beside a working quorum, and then keeps that quorum, whose revisions are far lower.
    pub(super) fn keep_the_old_side(&mut self, host: usize) -> Check {
        (0..VOTERS).for_each(|voter| self.sim.hosts[voter].crashes.plan(None));
        if !self.run_until(15 * SECOND, |run| run.is_undisturbed())? {
            return Ok(());
        }
        let others = [(host + 1) % VOTERS, (host + 2) % VOTERS];
        let revision = |run: &Operator, host: usize| Some(run.sim.hosts[host].serving()?.view().revision().0);
        self.begin_force(host);
        let has_replaced = self.run_until(30 * SECOND, |run| {
            revision(run, host).is_some() && others.iter().all(|other| run.sim.hosts[*other].node().is_none())
        })?;
        let Some(seen) = revision(self, host).filter(|_| has_replaced) else {
            return Ok(());
        };
        self.sim.hosts[host].flags.force = false;
        for other in others {
            self.keep_history(other)?;
            self.start(other);
        }
        if !self.run_until(30 * SECOND, |run| revision(run, others[0]).is_some())? {
            return Ok(());
        }
        self.expect("the raise of the side that was kept", 10 * SECOND, |run| {
            revision(run, others[0]).is_some_and(|revision| revision > seen)
        })
    }

    pub(super) fn check_revisions(&mut self) -> Check {
        for (number, host) in self.sim.hosts.iter_mut().enumerate() {
            let node = host
                .serving()
                .filter(|node| crate::host::ready(node.ready()).is_some());
            let Some(revision) = node.map(|node| node.view().revision().0) else {
                continue;
            };
            let seen = host.volume.must_exceed.take();
            let Some(seen) = seen.filter(|_| !host.flags.keeps_revision && !host.flags.is_earlier) else {
                continue;
            };
            if revision <= seen {
                return Err(format!(
                    "h{number} serves revision {revision} after a recovery, but clients have seen {seen}"
                ));
            }
            self.sim.totals.count("raised revisions", 1);
        }
        Ok(())
    }
}
