//! Delivery of messages to members and clients.

use super::{Event, Simulation};
use crate::clients::ClusterCommand;
use crate::config::CLUSTER;
use crate::world::net::DeliveryOutcome;
use crate::world::time::MILLI;
use crate::world::transport::{Endpoint, Envelope, Message};
use model::MemberId;
use node::Bootstrap;

/// Snapshots that a member may get from one leader after the faults have ended: one that was delayed, one that it needs,
/// and one more if it falls behind again.
const LATE_SNAPSHOTS_MAX: u64 = 3;

impl Simulation {
    /// Gives all sent messages to the network.
    pub(super) fn deliver_outbox(&mut self) {
        let mut voters = Vec::new();
        for mut envelope in self.net.split_lanes(self.outbox.take()) {
            if self.config.older_members && matches!(envelope.from, Endpoint::Member(id) if id % 2 == 0) {
                envelope.message.hide_bound_proposals();
            }
            if let Some(recorder) = &self.recorder {
                recorder.sent(&envelope);
            }
            if let (Endpoint::Member(from), Endpoint::Member(to), Message::Raft(messages)) =
                (envelope.from, envelope.to, &envelope.message)
            {
                match self.durability.sent(from, to, messages) {
                    Ok(true) => voters.push(from),
                    Ok(false) => {}
                    Err(violation) => self.report_violation(violation),
                }
            }
            match self.net.send(&envelope, self.now, &self.config, &mut self.rng) {
                DeliveryOutcome::Arrives(at, duplicate_at) => {
                    if let (Some(duplicate_at), Message::Raft(messages)) = (duplicate_at, &envelope.message) {
                        let duplicate = Envelope {
                            from: envelope.from,
                            to: envelope.to,
                            message: Message::Raft(messages.clone()),
                        };
                        self.schedule(duplicate_at, Event::Arrives(Box::new(duplicate)));
                    }
                    self.schedule(at, Event::Arrives(Box::new(envelope)));
                }
                DeliveryOutcome::Lost => self.on_lost(envelope),
            }
        }
        for voter in voters {
            self.maybe_crash_voter(voter);
        }
    }

    /// Sometimes crashes a member that has just sent a vote, before it could rely on anything but its disk.
    fn maybe_crash_voter(&mut self, id: u64) {
        if !self.config.faults.vote_crashes || self.healed || !self.rng.percent(30) {
            return;
        }
        let power = self.rng.percent(50);
        self.record(&format!(
            "m{id:x} {} right after sending a vote",
            if power { "loses power" } else { "is killed" }
        ));
        self.crash(id, power);
        let soon = self.now + self.rng.within(MILLI, 50 * MILLI);
        self.schedule(soon, Event::Start(id));
    }

    /// Drops a message. The sender may notice.
    pub(super) fn on_lost(&mut self, envelope: Envelope) {
        let broken = || node::Error::Fault("connection lost".to_owned());
        let notices = self.rng.percent(60);
        let soon = self.now + self.rng.within(MILLI, 300 * MILLI);
        match (envelope.from, envelope.to, envelope.message) {
            (Endpoint::Member(from), Endpoint::Member(to), Message::Raft(_)) if notices => {
                if let Some(process) = self.machines.get_mut(&from).and_then(|m| m.process.as_mut()) {
                    process.unreachable(to);
                }
            }
            (from, Endpoint::Member(to), Message::Snapshot(..)) => {
                let message = Message::SnapshotReport(to, false);
                let (from, to) = (Endpoint::Member(to), from);
                self.schedule(soon, Event::Arrives(Box::new(Envelope { from, to, message })));
            }
            (from, to, Message::PeerRequest(number, _)) if notices => {
                let message = Message::PeerResponse(number, Err(broken()));
                let (from, to) = (to, from);
                self.schedule(soon, Event::Arrives(Box::new(Envelope { from, to, message })));
            }
            (from, to, Message::Call(number, ..)) if notices => {
                let message = Message::Response(number, Err(broken()));
                let (from, to) = (to, from);
                self.schedule(soon, Event::Arrives(Box::new(Envelope { from, to, message })));
            }
            (from, Endpoint::Member(to), Message::Watch(number, ..)) => {
                let message = Message::WatchResponse(number, None);
                let (from, to) = (Endpoint::Member(to), from);
                self.schedule(soon, Event::Arrives(Box::new(Envelope { from, to, message })));
            }
            // A stream that has lost a message ends.
            (_, Endpoint::Clients, Message::WatchResponse(number, _)) => {
                self.shared.lock().on_watch_response(number, None)
            }
            _ => {}
        }
    }

    pub(super) fn deliver(&mut self, envelope: Box<Envelope>) {
        match envelope.to {
            Endpoint::Clients => {
                let mut shared = self.shared.lock();
                match envelope.message {
                    Message::Response(number, response) => shared.on_response(number, response),
                    Message::WatchResponse(number, response) => {
                        let events = response.as_ref().map_or(0, |response| response.events.len());
                        shared.trace.add_to_hash(number << 8 | events as u64);
                        shared.on_watch_response(number, response);
                    }
                    _ => {}
                }
                drop(shared);
                self.run_clients();
            }
            Endpoint::Member(id) => self.deliver_to_member(id, envelope),
        }
    }

    pub(super) fn deliver_to_member(&mut self, id: u64, envelope: Box<Envelope>) {
        let now = self.now;
        let Some(machine) = self.machines.get_mut(&id) else {
            return;
        };
        if machine.process.is_some() && machine.paused_until > now {
            // The message waits in the socket.
            let until = machine.paused_until;
            self.schedule(until, Event::Arrives(envelope));
            return;
        }
        let Some(process) = machine.process.as_mut() else {
            self.on_lost(*envelope);
            return;
        };
        if let Message::Raft(messages) = &envelope.message {
            let bytes: usize = messages.iter().map(|message| message.len()).sum();
            self.shared
                .lock()
                .trace
                .add_to_hash(now ^ (id << 32) ^ bytes as u64);
        }
        if matches!(envelope.message, Message::Snapshot(..)) {
            self.totals.snapshots += 1;
            let mut shared = self.shared.lock();
            shared.record(&format!("m{id:x} receives a snapshot"));
            let count = self
                .late_snapshots
                .entry((id, process.node.term().0))
                .or_default();
            *count += u64::from(self.healed);
            if *count > LATE_SNAPSHOTS_MAX {
                shared.check(Err(format!(
                    "m{id:x} does not catch up: it has received {count} snapshots"
                )));
            }
        }
        process.receive(id, envelope.from, envelope.message, &machine.dir, &self.outbox);
        self.wake(id, now);
    }

    pub(super) fn run_clients(&mut self) {
        if let Some(clients) = &mut self.clients {
            clients.run_ready(self.now);
        }
        let commands = std::mem::take(&mut self.shared.lock().commands);
        for command in commands {
            self.execute(command);
        }
        if self.clients_at.is_none() {
            let next = self.now + 5 * MILLI;
            self.clients_at = Some(next);
            self.schedule(next, Event::Clients);
        }
    }

    pub(super) fn execute(&mut self, command: ClusterCommand) {
        self.totals.members += 1;
        match command {
            ClusterCommand::Start(id, members) => {
                self.record(&format!("machine for m{id:x} created"));
                let boot = Bootstrap::Join {
                    member: MemberId(id),
                    cluster: CLUSTER,
                    members,
                };
                self.add_machine(id, boot);
                self.shared.lock().endpoints.push(id);
                self.schedule(self.now + 100 * MILLI, Event::Start(id));
            }
            ClusterCommand::Removed(id) => self.record(&format!("m{id:x} was removed from the cluster")),
        }
    }
}
