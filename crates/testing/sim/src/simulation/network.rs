//! Delivery of messages to members and clients.

use super::{Event, Simulation};
use crate::clients::{ClusterCommand, SharedState};
use crate::oracle::Promise;
use crate::world::net::DeliveryOutcome;
use crate::world::time::{MILLI, Nanos};
use crate::world::transport::{Endpoint, Envelope, Message};

/// Snapshots that a member may get from one leader after the faults have ended: one that was delayed, one that it needs,
/// and one more if it falls behind again.
const LATE_SNAPSHOTS_MAX: u64 = 3;

impl Simulation {
    /// Gives all sent messages to the network.
    pub(super) fn deliver_outbox(&mut self) {
        let mut voters = Vec::new();
        for mut envelope in self.net.split_lanes(self.outbox.take()) {
            self.recorder.iter().for_each(|recorder| recorder.sent(&envelope));
            if let (Endpoint::Host(from), Endpoint::Member(id)) = (envelope.from, envelope.to) {
                if self.config.is_older(from) {
                    envelope.message.hide_bound_proposals();
                }
                envelope.to = self.route(from, id).map_or(envelope.to, Endpoint::Host);
                if let Message::Raft(messages) = &envelope.message
                    && self.check_promises(from, id, messages)
                {
                    voters.push(from);
                }
            }
            match self.net.send(&envelope, self.now, &self.config, &mut self.rng) {
                DeliveryOutcome::Arrives(at, duplicate_at) => {
                    if let (
                        Endpoint::Host(from),
                        Endpoint::Host(to),
                        Message::Raft(_) | Message::Snapshot(..),
                    ) = (envelope.from, envelope.to, &envelope.message)
                    {
                        let sender = self.hosts[from].member_id;
                        self.hosts[to]
                            .member
                            .as_mut()
                            .map(|member| member.routes.insert(sender, from));
                        self.meet(from, to);
                    }
                    if let (Some(at), Message::Raft(messages)) = (duplicate_at, &envelope.message) {
                        self.report(
                            envelope.from,
                            envelope.to,
                            Message::Raft(messages.clone()),
                            at - self.now,
                        );
                    }
                    self.schedule(at, Event::Arrives(Box::new(envelope), self.now));
                }
                DeliveryOutcome::Lost => self.on_lost(envelope),
            }
        }
        voters.into_iter().for_each(|voter| self.maybe_crash_voter(voter));
    }

    /// Checks the terms and votes in the messages of a host. Returns whether a vote is among them.
    fn check_promises(&mut self, from: usize, to: u64, messages: &[bytes::Bytes]) -> bool {
        if !messages.iter().any(|message| Promise::of(message).is_some()) {
            return false;
        }
        self.on_promise(from);
        let history = self.history_of(from);
        let votes = self.histories.all[history]
            .durability
            .sent(self.hosts[from].member_id, to, messages);
        self.judge(history, votes.clone().map(drop));
        votes == Ok(true)
    }

    /// Sometimes crashes a member that has just sent a vote, before it could rely on anything but its disk.
    fn maybe_crash_voter(&mut self, host: usize) {
        if self.config.faults.vote_crashes && self.has_faults() && self.rng.percent(30) {
            let (power, delay) = (self.rng.percent(50), self.rng.within(MILLI, 50 * MILLI));
            self.record(&format!("h{host} crashes right after sending a vote"));
            self.crash(host, power);
            self.start_in(host, delay);
        }
    }

    /// Delivers a message after a delay, whatever the state of the network.
    pub(super) fn report(&mut self, from: Endpoint, to: Endpoint, message: Message, delay: Nanos) {
        self.schedule(
            self.now + delay,
            Event::Arrives(Box::new(Envelope { from, to, message }), self.now),
        );
    }

    /// Drops a message. The sender may notice.
    fn on_lost(&mut self, Envelope { from, to, message }: Envelope) {
        let broken = node::Error::Fault("connection lost".to_owned());
        let (notices, delay) = (self.rng.percent(60), self.rng.within(MILLI, 300 * MILLI));
        let id = match to {
            Endpoint::Member(id) => id,
            Endpoint::Host(host) => self.hosts[host].member_id,
            Endpoint::Clients => 0,
        };
        let response = match (from, message) {
            (Endpoint::Host(host), Message::Raft(_)) if notices => {
                return self.hosts[host]
                    .process
                    .iter()
                    .for_each(|process| process.unreachable(id));
            }
            (_, Message::Snapshot(..)) => Message::SnapshotReport(id, false),
            (_, Message::PeerRequest(number, _)) if notices => Message::PeerResponse(number, Err(broken)),
            (_, Message::Call(number, ..)) if notices => Message::Response(number, Err(broken), 0..0),
            (_, Message::Watch(number, ..)) => Message::WatchResponse(number, None),
            // A stream that has lost a message ends.
            (_, Message::WatchResponse(number, _)) => {
                let shared = &self.histories.all[SharedState::history_of(number)].shared;
                return shared.lock().on_watch_response(number, None);
            }
            _ => return,
        };
        self.report(to, from, response, delay);
    }

    pub(super) fn deliver(&mut self, envelope: Box<Envelope>, sent: Nanos) {
        if let Endpoint::Host(host) = envelope.to {
            return self.deliver_to_host(host, envelope, sent);
        }
        let (Message::Response(number, ..) | Message::WatchResponse(number, _)) = envelope.message else {
            return;
        };
        let history = SharedState::history_of(number);
        let mut shared = self.histories.all[history].shared.lock();
        shared.now = self.now;
        match envelope.message {
            Message::Response(_, response, applied) => shared.on_response(number, response, applied),
            Message::WatchResponse(_, response) => {
                let events = response.as_ref().map_or(0, |response| response.events.len());
                self.trace.lock().add_to_hash(number << 8 | events as u64);
                shared.on_watch_response(number, response);
            }
            _ => {}
        }
        drop(shared);
        self.run_clients(history);
    }

    /// Returns whether a message reaches the process of a host. After an operator's action, that can be another member.
    fn is_meant(&self, host: usize, message: &Message, sent: Nanos) -> bool {
        let host = &self.hosts[host];
        match message {
            _ if host.process.is_none() => false,
            _ if !self.config.has_operator() => true,
            Message::Call(number, ..) | Message::Watch(number, ..) => {
                let history = SharedState::history_of(*number);
                let base = self.histories.all[history].shared.lock().checker.base;
                host.volume.history == Some(history)
                    && host.serving().is_some_and(|node| node.applied().0 >= base)
            }
            _ => host.started_at <= sent,
        }
    }

    fn deliver_to_host(&mut self, number: usize, envelope: Box<Envelope>, sent: Nanos) {
        let is_meant = self.is_meant(number, &envelope.message, sent);
        let (now, host) = (self.now, &mut self.hosts[number]);
        let Some(process) = host.process.as_mut().filter(|_| is_meant) else {
            return self.on_lost(*envelope);
        };
        if host.delays.paused_until > now {
            // The message waits in the socket.
            return self
                .queue
                .push(host.delays.paused_until, Event::Arrives(envelope, sent));
        }
        if let Message::Raft(messages) = &envelope.message {
            let bytes: usize = messages.iter().map(|message| message.len()).sum();
            host.raft_bytes_received += bytes as u64;
            self.trace
                .lock()
                .add_to_hash(now ^ ((number as u64) << 32) ^ bytes as u64);
        }
        let (is_snapshot, term) = (
            matches!(envelope.message, Message::Snapshot(..)),
            process.node.term().0,
        );
        process.receive(
            number,
            envelope.from,
            envelope.message,
            &host.volume.dir,
            &self.outbox,
        );
        self.wake(number, now);
        if is_snapshot {
            self.count("snapshots");
            self.record(&format!("h{number} receives a snapshot"));
            let history = self.history_of(number);
            let count = self.histories.all[history]
                .late_snapshots
                .entry((number, term))
                .or_default();
            *count += u64::from(self.healed);
            if *count > LATE_SNAPSHOTS_MAX {
                self.check(Err(format!(
                    "h{number} does not catch up, and gets one snapshot after the other"
                )));
            }
        }
    }

    pub(super) fn run_clients(&mut self, number: usize) {
        if !self.is_established(number) {
            return;
        }
        let shared = self.histories.all[number].shared.clone();
        shared.lock().now = self.now;
        if self.config.has_operator() {
            shared.lock().endpoints = self
                .hosts_of(number)
                .filter(|host| self.hosts[*host].process.is_some())
                .collect();
        }
        if self.now >= self.quiet_until && !shared.lock().endpoints.is_empty() {
            self.histories.all[number]
                .clients
                .iter_mut()
                .for_each(|clients| clients.run_ready(self.now));
        }
        let commands = std::mem::take(&mut shared.lock().commands);
        for command in commands {
            self.count("changes of members");
            match command {
                ClusterCommand::Start(id, members) => {
                    let joined = self
                        .join(id, &members)
                        .map(|host| shared.lock().endpoints.push(host));
                    self.check(joined);
                }
                ClusterCommand::Removed(id) => self.record(&format!("m{id:x} was removed from the cluster")),
            }
        }
        let violation = shared.lock().violation.take();
        self.judge(number, violation.map_or(Ok(()), Err));
    }
}
