//! The turns of processes, and their writes to the log and the store.

use super::{Event, Simulation, Transition};
use crate::oracle::text;
use crate::world::process::disk_time;
use crate::world::time::{MICRO, MILLI, Nanos};

impl Simulation {
    /// Schedules a turn of a host, unless an earlier one is scheduled.
    pub(crate) fn wake(&mut self, host: usize, at: Nanos) {
        if self.hosts[host].next_turn.is_none_or(|queued| at < queued) {
            self.hosts[host].next_turn = Some(at);
            self.schedule(at, Event::Turn(host));
        }
    }

    pub(super) fn turn(&mut self, number: usize) {
        let (now, host) = (self.now, &mut self.hosts[number]);
        let Some(start_at) = host.start_at else { return };
        let is_down = host.starting.is_none() && host.process.is_none();
        let awake_at = if is_down {
            start_at
        } else {
            host.delays.paused_until
        };
        if awake_at > now {
            return self.wake(number, awake_at);
        }
        if is_down && let Err(error) = host.begin(now, &self.config) {
            return self.check(Err(text(error)));
        }
        // The power can also fail after the last operation of a start.
        let started = host
            .continue_start(now)
            .filter(|result| result.is_err() || host.crashes.step(None).is_ok());
        self.run_node(number);
        self.send_requests(number);
        self.deliver_outbox();
        let host = &self.hosts[number];
        let transition = match started {
            _ if host.crashes.has_struck() => Some(Transition::Crashed),
            Some(Ok(started)) => Some(Transition::Started(Box::new(started))),
            Some(Err(error)) => Some(Transition::Failed(error)),
            None => host.outcome().map(Transition::Failed),
        };
        self.transition = transition.map(|transition| (number, transition));
        self.wake(number, now + self.config.turn_interval());
    }

    fn run_node(&mut self, number: usize) {
        self.connect(number);
        let history = self.history_of(number);
        let (now, host) = (self.now, &mut self.hosts[number]);
        let Some(process) = &mut host.process else { return };
        // A single voter elects itself within its start.
        let was_leader =
            process.node.is_leader() && host.member.as_ref().is_some_and(|member| member.since < now);
        let result = process.run_ready(now, &host.clock, host.delays.freeze.is_some());
        let is_forced = host
            .member
            .as_ref()
            .is_some_and(|member| member.started.is_forced && member.since == now);
        self.histories.all[history]
            .commits
            .observe(host.member_id, &process.parts.engine, is_forced);
        let won_term = (process.node.is_leader() && !was_leader).then(|| process.node.term().0);
        let delays = &mut host.delays;
        if result.write {
            let time = disk_time(&mut self.rng, delays.disk_percent.unwrap_or(100)) + delays.sync_delay;
            delays.longest_sync = delays.longest_sync.max(time);
            self.queue.push(
                delays.stalled_until.max(now) + time,
                Event::Written(number, host.incarnation),
            );
        }
        if result.apply {
            let time = match self.rng.below(200) {
                0 => self.rng.within(MILLI, 60 * MILLI),
                _ => self.rng.within(10 * MICRO, 400 * MICRO),
            };
            self.queue.push(
                now + time + delays.apply_delay,
                Event::Applied(number, host.incarnation),
            );
        }
        if let Some(time) = delays.freeze.take_if(|_| result.frozen) {
            delays.paused_until = now + time;
            self.record(&format!(
                "h{number} is paused for {} ms within a step",
                time / MILLI
            ));
        }
        if is_forced {
            self.on_promise(number);
        }
        won_term
            .into_iter()
            .for_each(|term| self.on_elected(number, term));
    }

    fn on_elected(&mut self, host: usize, term: u64) {
        self.count("leaders");
        self.record(&format!("h{host} became leader in term {term}"));
        self.on_promise(host);
        let history = self.history_of(host);
        let first = *self.histories.all[history].leaders.entry(term).or_insert(host);
        if first != host {
            self.judge(
                history,
                Err(format!("two leaders in term {term}: h{first} and h{host}")),
            );
        }
        if self.config.keeps_leader() && self.is_established(history) {
            self.check(Err(format!(
                "h{host} has deposed a healthy leader in term {term}"
            )));
        }
    }

    pub(super) fn on_written(&mut self, number: usize) {
        let host = &mut self.hosts[number];
        let until = host.delays.paused_until.max(host.delays.stalled_until);
        if until > self.now {
            self.queue.push(until, Event::Written(number, host.incarnation));
        } else if let Some(process) = &mut host.process {
            process.finish_write(self.now, &host.clock);
            self.wake(number, self.now);
        }
    }

    pub(super) fn on_applied(&mut self, number: usize) {
        let own = self.history_of(number);
        let (is_established, now) = (self.is_established(own), self.now);
        let (host, history) = (&mut self.hosts[number], &mut self.histories.all[own]);
        let until = host.delays.paused_until.max(host.delays.store_stalled_until);
        let Some(process) = host.process.as_mut().filter(|_| until <= now) else {
            return self.queue.push(until, Event::Applied(number, host.incarnation));
        };
        let (id, mut check, mut term) = (host.member_id, Ok(()), 0);
        for entry in process.parts.engine.applying() {
            term = entry.term;
            let checker = &mut history.shared.lock().checker;
            if is_established && entry.index > checker.base {
                check = check
                    .and_then(|()| checker.entry(id, entry, now))
                    .and_then(|()| history.commits.applying(id, entry));
            }
        }
        let stops = host.delays.stops_in_backlog && process.parts.engine.applying().count() > 1;
        if stops {
            process.parts.leave_backlog();
        }
        process.finish_apply(now, &host.clock);
        let node = process.node.clone();
        if !is_established && node.is_leader() && node.term().0 == term {
            check = self.establish(own, &node);
        }
        self.judge(own, check);
        self.on_progress(own, &node);
        self.check_digests(number);
        if stops {
            return self.stop_in_order(number);
        }
        self.wake(number, now);
    }

    /// Ends a process after it has flushed its store, and starts it again later.
    fn stop_in_order(&mut self, number: usize) {
        self.record(&format!("h{number} stops in order"));
        self.count("stops with a backlog");
        let host = &mut self.hosts[number];
        host.delays.stops_in_backlog = false;
        if let Some(process) = &host.process {
            let node = process.node.clone();
            process.run_now(async move { node.halt().await });
        }
        self.crash(number, false);
        self.restart(number);
    }

    /// Compares the states that the store of a host has had since the last call with those of the others.
    pub(super) fn check_digests(&mut self, host: usize) {
        let digests = self.hosts[host].volume.stores.take_applied_digests();
        // The operator's tools write the same state as other rows.
        if self.config.has_operator() {
            return;
        }
        for (index, digest) in digests {
            self.trace.lock().add_to_hash(digest.log ^ digest.rest ^ index);
            let check = self
                .digests
                .check_digest(self.hosts[host].member_id, (index, digest));
            self.check(check);
        }
    }
}
