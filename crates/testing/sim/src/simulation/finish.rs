//! Phases of a run: faults, recovery, liveness check, and the final comparison with the model.

use super::{Event, Simulation};
use crate::oracle::Violation;
use crate::totals::Totals;
use crate::world::machine::Machine;
use crate::world::time::{MILLI, SECOND};
use model::MemberId;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;

impl Simulation {
    /// Ends all faults and starts all stopped machines.
    pub fn heal(&mut self) {
        self.record("all faults have ended");
        self.healed = true;
        self.net.heal(self.now);
        self.shared.lock().healed = true;
        self.outbox.healed.store(true, Ordering::Relaxed);
        self.expedite();
        let ids: Vec<u64> = self.machines.keys().copied().collect();
        for id in ids {
            let now = self.now;
            if let Some(machine) = self.machines.get_mut(&id) {
                machine.paused_until = 0;
                machine.freeze = None;
                machine.stalled_until = 0;
                machine.disk_percent = 100;
                (
                    machine.sync_delay,
                    machine.apply_delay,
                    machine.store_stalled_until,
                ) = (0, 0, 0);
                machine.disk.set_faults(|faults| {
                    faults.full = false;
                    faults.fail_next = false;
                    faults.power_fails_after = None;
                });
                machine.clock.set_rate(now, 1_000_000);
            }
            self.start(id);
            self.wake(id, now);
        }
    }

    /// Completes soon what faults have delayed: messages on slow connections, and writes on stalled disks.
    fn expedite(&mut self) {
        let soon = self.now + 10 * MILLI;
        self.net.reset_latency(soon);
        self.queue.expedite(soon, |event| {
            matches!(event, Event::Written(..) | Event::Applied(..) | Event::Arrives(_))
        });
    }

    /// Runs all phases.
    pub fn run(&mut self) -> Result<(), Violation> {
        let config = self.config.clone();
        self.record(&format!("{config:?}"));
        match config.scenario {
            Some(scenario) => self.play(scenario)?,
            None => self.run_until(config.faults_for)?,
        }
        self.heal();
        let mut liveness = match &self.clients {
            Some(clients) => clients.check_liveness(self.rng.fork(3)),
            None => return Ok(()),
        };
        let limit = self.now + 10 * config.election;
        loop {
            self.run_until(self.now + 20 * MILLI)?;
            if liveness.try_recv().is_ok() {
                break;
            }
            if self.now > limit {
                let states = self.states();
                return Err(format!(
                    "no write succeeded within ten election timeouts after all faults had ended\n{states}"
                ));
            }
        }
        // Long enough for followers to catch up, and for leases to expire.
        self.run_until(self.now + 3 * SECOND)?;
        self.shared.lock().stop = true;
        self.run_until(self.now + 12 * SECOND)?;
        self.compare()
    }

    /// Describes the state of every member, for messages.
    pub fn states(&self) -> String {
        let state = |machine: &Machine| match &machine.process {
            None => format!(
                "m{:x}: not running, corrupted: {}, removed: {}",
                machine.id, machine.corrupted, machine.removed
            ),
            Some(process) => {
                format!("m{:x}: {:?}", machine.id, process.node.raft().status())
            }
        };
        let lines: Vec<String> = self.machines.values().map(state).collect();
        lines.join("\n")
    }

    /// Checks that all running members have the state of the model.
    pub(super) fn compare(&mut self) -> Result<(), Violation> {
        use model::pb::etcdserverpb as pb;
        use mvcc::Read;
        let shared = self.shared.lock();
        let checker = &shared.checker;
        let all = pb::RangeRequest {
            key: b"\0".as_slice().into(),
            range_end: b"\0".as_slice().into(),
            ..Default::default()
        };
        let expected = checker.kv_model.range(&all, checker.kv_model.revision);
        let members = self
            .machines
            .values()
            .filter_map(|machine| Some((machine, machine.process.as_ref()?)));
        let mut voters = 0;
        let newest = self
            .machines
            .values()
            .filter_map(|machine| machine.process.as_ref());
        let newest = newest.max_by_key(|process| process.applied());
        let Some(truth) = newest.map(|process| process.node.cluster()) else {
            return Err("no member is running".to_owned());
        };
        for (machine, process) in members {
            let id = machine.id;
            // A member that was removed during a partition may not know it, and keeps its old state.
            if truth.member(MemberId(id)).is_none() {
                continue;
            }
            voters += 1;
            if process.applied().0 != checker.applied() {
                return Err(format!(
                    "m{id:x} has applied index {}, expected {}\n{}",
                    process.applied(),
                    checker.applied(),
                    self.states()
                ));
            }
            let view = process.node.view();
            let mut found = view.range(&all).map_err(|error| format!("m{id:x}: {error}"))?;
            let revision = found.header.take().map_or(0, |header| header.revision);
            if revision != checker.kv_model.revision || found != expected {
                return Err(format!(
                    "m{id:x} has at revision {revision}: {found:?}, expected at revision {}: {expected:?}",
                    checker.kv_model.revision
                ));
            }
            let leases: BTreeSet<i64> = {
                let lessor = process.node.lessor().lock();
                lessor
                    .leases(std::time::Duration::ZERO)
                    .into_iter()
                    .map(|id| id.0)
                    .collect()
            };
            let right: BTreeSet<i64> = checker.kv_model.leases.keys().copied().collect();
            if leases != right {
                return Err(format!("m{id:x} has the leases {leases:x?}, expected {right:x?}"));
            }
        }
        if voters == 0 {
            return Err("no member is running".to_owned());
        }
        let existing: BTreeSet<i64> = checker.kv_model.leases.keys().copied().collect();
        let grace = 2 * self.config.election + 8 * SECOND;
        let overdue = checker.leases.overdue(self.now, grace, &existing);
        if !overdue.is_empty() {
            return Err(format!("leases did not expire: {overdue:x?}"));
        }
        for (number, watch) in &shared.watches {
            let server = shared.serving(*number);
            let served = server.is_some_and(|member| truth.member(MemberId(member)).is_some());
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
    pub fn totals(&self) -> Totals {
        let shared = self.shared.lock();
        Totals {
            time: self.now,
            entries: shared.checker.applied(),
            answered: shared.checker.answered,
            rejected: shared.checker.rejected,
            unknown: shared.checker.unknown,
            watch_events: shared.events,
            expired: shared.checker.leases.expired,
            renewed: shared.checker.leases.renewed,
            locks: shared.locks,
            forbidden: shared.checker.auth.forbidden,
            ..self.totals
        }
    }
}
