//! Processes of the members: start, turns and end.

use super::{Event, Simulation, TURN_INTERVAL};
use crate::oracle::Violation;
use crate::world::machine::{Machine, disk_time};
use crate::world::time::{MICRO, MILLI, Nanos, SECOND, SkewedClock};
use crate::world::transport::{Endpoint, Envelope, Message};
use node::Bootstrap;
use std::collections::BTreeMap;
use std::sync::Arc;

impl Simulation {
    pub(crate) fn add_machine(&mut self, id: u64, bootstrap: Bootstrap) {
        let clock = Arc::new(SkewedClock::new(self.now, self.rng.fork(id)));
        let dir = self.dir.path().join(format!("m{id:x}"));
        let _ = std::fs::create_dir_all(&dir);
        let mut machine = Machine {
            id,
            bootstrap,
            dir,
            clock,
            ..Machine::blank()
        };
        if self.config.priorities {
            machine.set_priority([100, 200, 0][id as usize % 3]);
        }
        if let Some(recorder) = &self.recorder {
            recorder.watch(&machine);
        }
        self.machines.insert(id, machine);
    }

    pub(super) fn start(&mut self, id: u64) {
        let Some(machine) = self.machines.get_mut(&id) else {
            return;
        };
        if machine.process.is_some() || machine.removed {
            return;
        }
        machine.paused_until = 0;
        let started = machine.start(self.now, &self.config, &self.outbox);
        let (corrupted, may_fail) = (machine.corrupted, machine.may_fail);
        match started {
            Ok(()) => {
                if let (Some(_), Some(process)) = (&self.recorder, &mut machine.process) {
                    // Recovery can stop after any entry, so the state after each entry must be recorded.
                    process.parts.engine.set_group_entries_max(1);
                }
                let others: Vec<u64> = self
                    .machines
                    .keys()
                    .copied()
                    .filter(|other| *other != id)
                    .collect();
                self.net.reconnect(id, others.into_iter(), self.now);
                self.record(&format!("m{id:x} starts"));
                self.wake(id, self.now);
            }
            Err(error) if corrupted => {
                self.record(&format!("m{id:x} refuses to start, as expected: {error}"))
            }
            Err(error) if may_fail => {
                self.record(&format!("m{id:x} failed to start, will retry: {error}"));
                let later = self.now + SECOND;
                self.schedule(later, Event::Start(id));
            }
            Err(error) => self.report_violation(format!("m{id:x} failed to start: {error}")),
        }
    }

    pub(crate) fn report_violation(&mut self, violation: Violation) {
        self.shared.lock().check(Err(violation));
    }

    /// Ends a process. With `power`, unsynced data in the page cache is lost as well.
    pub(crate) fn crash(&mut self, id: u64, power: bool) {
        let Some(machine) = self.machines.get_mut(&id) else {
            return;
        };
        let watches = machine
            .process
            .take()
            .map_or(Vec::new(), |process| process.watches());
        machine.incarnation += 1;
        self.durability.ended(id);
        self.net.changed();
        machine.paused_until = 0;
        machine.freeze = None;
        machine.stalled_until = 0;
        machine.store_stalled_until = 0;
        machine.disk = match power {
            true => machine.disk.after_power_failure(&mut self.rng),
            false => machine.disk.after_kill(),
        };
        let kept = match self.rng.below(3) {
            0 => 0,
            _ => self.rng.below(70) as usize,
        };
        machine.stores.crash(kept);
        let applied_digests = machine.stores.take_applied_digests();
        for applied_digest in applied_digests {
            let check = self.shared.lock().checker.check_digest(id, applied_digest);
            self.shared.lock().check(check);
        }
        match power {
            true => self.totals.power += 1,
            false => self.totals.kills += 1,
        }
        if !power {
            self.refuse_connections(id);
        }
        self.close_watches(id, watches);
    }

    /// Lets the clients notice, after some time, that their streams are closed.
    pub(super) fn close_watches(&mut self, id: u64, watches: Vec<u64>) {
        for number in watches {
            let at = self.now + self.rng.within(MILLI, SECOND);
            let envelope = Envelope {
                from: Endpoint::Member(id),
                to: Endpoint::Clients,
                message: Message::WatchResponse(number, None),
            };
            self.schedule(at, Event::Arrives(Box::new(envelope)));
        }
    }

    /// Schedules a turn of a process, unless an earlier one is scheduled.
    pub(super) fn wake(&mut self, id: u64, at: Nanos) {
        let queued = self.next_turns.get(&id).is_some_and(|queued| *queued <= at);
        if !queued {
            self.next_turns.insert(id, at);
            self.schedule(at, Event::Turn(id));
        }
    }

    pub(super) fn run_process(&mut self, id: u64) {
        let now = self.now;
        let Some(machine) = self.machines.get_mut(&id) else {
            return;
        };
        if !machine.is_awake(now) {
            return;
        }
        let version = self.net.version();
        if machine
            .process
            .as_ref()
            .is_some_and(|process| process.network_version() != Some(version))
        {
            let connected = self.net_peers(id);
            let machine = self.machines.get_mut(&id);
            if let Some(process) = machine.and_then(|machine| machine.process.as_mut()) {
                process.set_connected(version, connected);
            }
        }
        let machine = self
            .machines
            .get_mut(&id)
            .filter(|machine| machine.process.is_some());
        let Some(machine) = machine else { return };
        let Some(process) = machine.process.as_mut() else {
            return;
        };
        let leader_before = process.node.is_leader();
        let result = process.run_ready(now, &machine.clock, machine.freeze.is_some());
        self.commits.observe(id, &process.parts.engine);
        let leads = process.node.is_leader();
        let (incarnation, term) = (machine.incarnation, process.node.term());
        let slow = machine.disk_percent;
        let stalled = machine.stalled_until.saturating_sub(now) + machine.sync_delay;
        let apply_delay = machine.apply_delay;
        if result.frozen {
            let time = machine.freeze.take().unwrap_or_default();
            machine.paused_until = now + time;
            self.record(&format!(
                "m{id:x} is paused for {} ms between a background task and the raft engine",
                time / MILLI
            ));
            self.schedule(now + time, Event::Resume(id));
            return;
        }
        if leads && !leader_before {
            self.totals.leaders += 1;
            self.record(&format!("m{id:x} became leader in term {term}"));
            let first = *self.leaders.entry(term.0).or_insert(id);
            if self.config.keeps_leader() && self.leaders.len() > 1 {
                self.report_violation(format!("m{id:x} has deposed a healthy leader in term {term}"));
            }
            if first != id {
                self.report_violation(format!("two leaders in term {term}: m{first:x} and m{id:x}"));
            }
        }
        if result.ended {
            self.on_stopped(id);
            return;
        }
        if result.write {
            let time = disk_time(&mut self.rng, slow) + stalled;
            self.schedule(now + time, Event::Written(id, incarnation));
        }
        if result.apply {
            let time = match self.rng.below(200) {
                0 => self.rng.within(MILLI, 60 * MILLI),
                _ => self.rng.within(10 * MICRO, 400 * MICRO),
            };
            self.schedule(now + time + apply_delay, Event::Applied(id, incarnation));
        }
        self.wake(id, now + TURN_INTERVAL);
    }

    pub(super) fn net_peers(&self, id: u64) -> BTreeMap<u64, Nanos> {
        let up = self
            .machines
            .values()
            .filter(|other| other.id != id && other.process.is_some());
        up.filter_map(|other| Some((other.id, self.net.connected_since(id, other.id)?)))
            .collect()
    }

    /// Handles a process that has stopped by itself.
    pub(super) fn on_stopped(&mut self, id: u64) {
        let Some(machine) = self.machines.get_mut(&id) else {
            return;
        };
        let Some(process) = machine.process.as_mut() else {
            return;
        };
        let removed = process.node.is_removed();
        let outcome = process.outcome();
        let lost_power = machine.disk.has_lost_power();
        let may_fail = machine.may_fail;
        if removed {
            machine.removed = true;
            self.net.changed();
            let watches = machine
                .process
                .take()
                .map_or(Vec::new(), |process| process.watches());
            self.close_watches(id, watches);
            self.record(&format!("m{id:x} has stopped after its removal"));
            self.shared.lock().endpoints.retain(|endpoint| *endpoint != id);
            return;
        }
        let reason = match outcome {
            Some(Err(error)) => error.to_string(),
            _ => "no error".to_owned(),
        };
        if lost_power {
            self.record(&format!("m{id:x} lost power during a write"));
            self.crash(id, true);
        } else if may_fail {
            self.record(&format!("m{id:x} has stopped, as expected: {reason}"));
            self.crash(id, false);
        } else {
            self.report_violation(format!("m{id:x} stopped unexpectedly: {reason}"));
            return;
        }
        let at = self.now + self.rng.within(100 * MILLI, 3 * SECOND);
        self.schedule(at, Event::Start(id));
    }

    pub(super) fn on_written(&mut self, id: u64, incarnation: u64) {
        let now = self.now;
        let Some(machine) = self
            .machines
            .get_mut(&id)
            .filter(|machine| machine.incarnation == incarnation)
        else {
            return;
        };
        let wait = machine.paused_until.max(machine.stalled_until);
        if wait > now {
            self.schedule(wait, Event::Written(id, incarnation));
            return;
        }
        if let Some(process) = machine.process.as_mut() {
            process.finish_write(now, &machine.clock);
            self.wake(id, now);
        }
    }

    pub(super) fn on_applied(&mut self, id: u64, incarnation: u64) {
        let now = self.now;
        let Some(machine) = self
            .machines
            .get_mut(&id)
            .filter(|machine| machine.incarnation == incarnation)
        else {
            return;
        };
        let until = machine.paused_until.max(machine.store_stalled_until);
        if until > now {
            self.schedule(until, Event::Applied(id, incarnation));
            return;
        }
        let Some(process) = machine.process.as_mut() else {
            return;
        };
        let mut shared = self.shared.lock();
        for entry in process.parts.engine.applying() {
            let check = shared.checker.entry(id, entry, now);
            shared.check(check.and(self.commits.applying(id, entry)));
        }
        drop(shared);
        process.finish_apply(now, &machine.clock);
        let applied_digests = machine.stores.take_applied_digests();
        let mut shared = self.shared.lock();
        for applied_digest in applied_digests {
            shared
                .trace
                .add_to_hash(applied_digest.1.log ^ applied_digest.1.rest ^ applied_digest.0);
            let check = shared.checker.check_digest(id, applied_digest);
            shared.check(check);
        }
        drop(shared);
        self.wake(id, now);
    }
}
