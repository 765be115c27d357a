//! The end of a run: recovery, liveness check, and the final comparison with the model.

use super::{Event, Simulation};
use crate::host::{Delays, Host};
use crate::oracle::{Violation, text};
use crate::totals::Totals;
use crate::world::time::{MILLI, SECOND};
use model::pb::etcdserverpb as pb;
use mvcc::Read;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

impl Simulation {
    /// Ends all faults for good.
    pub(crate) fn heal(&mut self) {
        self.record("all faults have ended");
        self.healed = true;
        self.shared().healed = true;
        self.outbox.healed.store(true, Ordering::Relaxed);
        self.end_faults();
    }

    /// Ends the present faults, and starts the hosts that they have stopped.
    pub(crate) fn end_faults(&mut self) {
        self.net.heal(self.now);
        self.expedite();
        for number in 0..self.hosts.len() {
            let host = &mut self.hosts[number];
            host.delays = Delays::default();
            if !host.volume.disk.has_lost_power() {
                host.volume.disk.set_faults(|faults| *faults = Default::default());
            }
            host.crashes.plan(None);
            host.clock.set_rate(self.now, 1_000_000);
            if host.start_at.is_some() {
                self.start_in(number, 0);
            }
        }
    }

    /// Completes soon what faults have delayed: messages on slow connections, and writes on stalled disks.
    fn expedite(&mut self) {
        let soon = self.now + 10 * MILLI;
        self.net.reset_latency(soon);
        self.queue.expedite(soon, |event| {
            matches!(
                event,
                Event::Written(..) | Event::Applied(..) | Event::Arrives(..) | Event::Request(..)
            )
        });
    }

    /// Checks that the cluster serves again after its faults, and has the state of the model.
    pub(crate) fn finish(&mut self) -> Result<(), Violation> {
        self.heal();
        let clients = self.histories.all[self.histories.last].clients.as_ref();
        let mut liveness = clients
            .ok_or("no cluster is left")?
            .check_liveness(self.rng.fork(3));
        let limit = self.now + 10 * self.config.election;
        while liveness.try_recv().is_err() {
            if self.now > limit {
                return Err(
                    "no write succeeded within ten election timeouts after all faults had ended".to_owned(),
                );
            }
            self.run_for(20 * MILLI)?;
        }
        // Long enough for followers to catch up, and for leases to expire.
        self.run_for(if self.config.has_operator() { 0 } else { 3 * SECOND })?;
        self.shared().stop = true;
        for _ in 0..12 {
            self.run_for(SECOND)?;
            let has_leases = !self.shared().checker.kv_model.leases.is_empty();
            if !has_leases && self.compare().is_ok() {
                break;
            }
        }
        self.compare()?;
        self.compare_backup()
    }

    /// Describes every host, for messages.
    pub(crate) fn states(&self) -> String {
        let state = |(number, host): (usize, &Host)| {
            let state = match host.node() {
                Some(node) => {
                    let members = Vec::from_iter(
                        node.cluster()
                            .members()
                            .map(|member| (self.host_at(&member.peer_urls), member.is_learner)),
                    );
                    let (id, leader, applied) = (node.member_id(), node.leader(), node.applied());
                    format!("{id}, leader {leader:x?}, applied {applied}, hosts and learners {members:?}")
                }
                None if host.starting.is_some() => "starting".to_owned(),
                None => "stopped".to_owned(),
            };
            format!(
                "h{number}: history {:?}, {state}, {:?}",
                host.volume.history, host.flags
            )
        };
        Vec::from_iter(self.hosts.iter().enumerate().map(state)).join("\n")
    }

    fn compare_keys(&self, view: &mvcc::View) -> Result<(), Violation> {
        let all = pb::RangeRequest {
            key: "\0".into(),
            range_end: "\0".into(),
            ..Default::default()
        };
        let model = &self.shared().checker.kv_model;
        let (mut found, expected) = (view.range(&all).map_err(text)?, model.range(&all, model.revision));
        let revision = found.header.take().map_or(0, |header| header.revision);
        match revision == model.revision && found == expected {
            true => Ok(()),
            false => Err(format!(
                "at revision {revision}: {found:?}, expected at {}: {expected:?}",
                model.revision
            )),
        }
    }

    /// Checks that the backup gets to the state of the model.
    fn compare_backup(&mut self) -> Result<(), Violation> {
        let Some(backup) = self.hosts[0].flags.backup.clone().filter(|_| self.config.backup) else {
            return Ok(());
        };
        let limit = self.now + 70 * SECOND;
        while let Err(error) = backup
            .restore_latest(&self.new_volume().map_err(text)?)
            .and_then(|view| self.compare_keys(&view))
        {
            if self.now > limit {
                return Err(format!("the backup does not have the last state: {error}"));
            }
            self.run_for(10 * SECOND)?;
        }
        self.count("restores of the backup");
        Ok(())
    }

    /// Checks that all members run, and have the state of the model.
    fn compare(&self) -> Result<(), Violation> {
        let nodes = self
            .hosts_of(self.histories.last)
            .filter_map(|host| self.hosts[host].node());
        // A member that was removed during a partition may not know it, and keeps its old state.
        let truth = nodes
            .max_by_key(|node| node.applied())
            .ok_or("no member is running")?
            .cluster();
        let is_member = |host: &usize| {
            truth
                .member(model::MemberId(self.hosts[*host].member_id))
                .is_some()
        };
        let members = Vec::from_iter(self.hosts_of(self.histories.last).filter(is_member));
        for host in members.iter().copied() {
            let node = self.hosts[host].node().ok_or(format!("h{host} does not run"))?;
            self.compare_keys(&node.view())
                .map_err(|difference| format!("h{host} has {difference}"))?;
            let checker = &self.shared().checker;
            if node.applied().0 != checker.applied() {
                return Err(format!("h{host} has not applied the entry {}", checker.applied()));
            }
            let leases = node.lessor().lock().leases(std::time::Duration::ZERO);
            if !BTreeSet::from_iter(leases.iter().map(|id| id.0))
                .iter()
                .eq(checker.kv_model.leases.keys())
            {
                return Err(format!(
                    "h{host} has the leases {leases:x?}, expected {:x?}",
                    checker.kv_model.leases
                ));
            }
        }
        let shared = self.shared();
        let checker = &shared.checker;
        let existing: BTreeSet<i64> = checker.kv_model.leases.keys().copied().collect();
        let grace = 2 * self.config.election + 8 * SECOND;
        let overdue = checker.leases.overdue(self.now, grace, &existing);
        if !overdue.is_empty() {
            return Err(format!("leases did not expire: {overdue:x?}"));
        }
        for (number, watch) in &shared.watches {
            let server = shared.serving(*number);
            let served = server.is_some_and(|host| members.contains(&host));
            let waits = watch.next > 0 && watch.compacted.is_none() && served;
            if waits
                && let Some((revision, event)) = watch
                    .expected(checker.kv_model.revision, &checker.kv_model)
                    .first()
            {
                return Err(format!(
                    "watch {number} did not receive the event on {:?} at revision {revision}: {watch:?}",
                    event.key
                ));
            }
        }
        Ok(())
    }

    /// Returns the statistics of the run.
    pub(crate) fn totals(&self) -> Totals {
        let mut totals = self.totals.clone();
        totals.count("seeds", 1);
        totals.count("simulated seconds", (self.now - super::BEGIN) / SECOND);
        for shared in self.histories.all.iter().map(|history| history.shared.lock()) {
            let checker = &shared.checker;
            totals.count("answered", checker.answered);
            totals.count("rejected", checker.rejected);
            totals.count("unknown", checker.unknown);
            totals.count("watch events", shared.events);
            totals.count("expired", checker.leases.expired);
            totals.count("renewed", checker.leases.renewed);
            totals.count("locks", shared.locks);
            totals.count("forbidden", checker.auth.forbidden);
            totals.count(
                "exempt rejections: overtaken change",
                checker.auth.overtaken_changes,
            );
            totals.count("exempt rejections: overtaken read", checker.auth.overtaken_reads);
        }
        totals
    }
}
