//! Simulated network: partitions, latency, loss and duplication.

use crate::config::SimConfig;
use crate::world::rng::Rng;
use crate::world::time::{MICRO, MILLI, Nanos, SECOND};
use crate::world::transport::{Endpoint, Envelope, Message};
use raft_engine::PeerMessage;
use std::collections::{BTreeMap, BTreeSet};
use support::seeded_bugs::SeededBug;

/// State of the network.
#[derive(Default)]
pub(crate) struct Net {
    /// Pairs (from, to) of members between which messages are lost.
    cut: BTreeSet<(usize, usize)>,
    /// Pairs (from, to) between which no connection can be opened. One in the other direction carries Raft messages both ways.
    blocked: BTreeSet<(usize, usize)>,
    /// Members that clients cannot reach.
    unreachable: BTreeSet<usize>,
    /// Time at which the connection between two members was last established.
    since: BTreeMap<(usize, usize), Nanos>,
    /// Delivery time of the last message on each ordered stream. Later messages must not arrive before it.
    last: BTreeMap<(Endpoint, Endpoint), Nanos>,
    /// Time until which raft messages from and to a member are lost.
    resets: BTreeMap<usize, Nanos>,
    /// Capacity of each direction between two members, if it is limited.
    pub bytes_per_second: Option<u64>,
    /// Time at which each such link has carried all its entries.
    busy_until: BTreeMap<(Endpoint, Endpoint), Nanos>,
    /// Loss, duplication and delays are enabled.
    pub noisy: bool,
    /// Incremented by every change of connections.
    version: u64,
}

/// Fate of a message.
pub(crate) enum DeliveryOutcome {
    /// Delivered at the first time, and again at the second, if any.
    Arrives(Nanos, Option<Nanos>),
    /// Lost. The sender may learn of it.
    Lost,
}

impl Net {
    /// Drops all messages from one member to another.
    pub(crate) fn cut(&mut self, from: usize, to: usize) {
        self.changed();
        self.cut.insert((from, to));
    }

    /// Closes the connections that one member has opened to another, and blocks new ones.
    pub(crate) fn block(&mut self, from: usize, to: usize) {
        self.changed();
        self.blocked.insert((from, to));
        if self.is_blocked(to, from) {
            self.cut.extend([(from, to), (to, from)]);
        }
    }

    pub(crate) fn is_blocked(&self, from: usize, to: usize) -> bool {
        self.blocked.contains(&(from, to))
    }

    /// Drops the raft messages from and to a member until a time.
    pub(crate) fn reset(&mut self, member: usize, until: Nanos) {
        self.resets.insert(member, until);
    }

    /// Cuts a member off from all clients.
    pub(crate) fn cut_off_clients(&mut self, member: usize) {
        self.unreachable.insert(member);
    }

    /// Ends all partitions.
    pub(crate) fn heal(&mut self, now: Nanos) {
        self.changed();
        for (from, to) in &std::mem::take(&mut self.cut) | &std::mem::take(&mut self.blocked) {
            self.since.insert((from.min(to), from.max(to)), now);
        }
        self.unreachable.clear();
    }

    /// Ends loss and delays, and delivers messages queued behind a delayed one by `soon`.
    pub(crate) fn reset_latency(&mut self, soon: Nanos) {
        self.noisy = false;
        for last in self.last.values_mut() {
            *last = soon.min(*last);
        }
    }

    /// Returns whether any partition is active.
    pub(crate) fn is_cut(&self) -> bool {
        !self.cut.is_empty() || !self.blocked.is_empty() || !self.unreachable.is_empty()
    }

    /// Marks the connections as changed.
    pub(crate) fn changed(&mut self) {
        self.version += 1;
    }

    /// Returns the version of the connections. It changes whenever they do.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// Returns the time since which two members are connected in both directions, or `None` if they are not.
    pub(crate) fn connected_since(&self, one: usize, two: usize) -> Option<Nanos> {
        if self.cut.contains(&(one, two)) || self.cut.contains(&(two, one)) {
            return None;
        }
        Some(
            self.since
                .get(&(one.min(two), one.max(two)))
                .copied()
                .unwrap_or(0),
        )
    }

    /// Resets the connections of a member whose process has started.
    pub(crate) fn reconnect(&mut self, member: usize, others: impl Iterator<Item = usize>, now: Nanos) {
        self.changed();
        for other in others {
            self.since.insert((member.min(other), member.max(other)), now);
        }
    }

    /// Gives urgent raft messages a packet of their own on narrow links, where they have their own connection.
    pub(crate) fn split_lanes(&self, mut envelopes: Vec<Envelope>) -> Vec<Envelope> {
        if self.bytes_per_second.is_none() {
            return envelopes;
        }
        let mut packets = Vec::new();
        for Envelope { from, to, message } in &mut envelopes {
            if let Message::Raft(messages) = message {
                let urgent = messages.extract_if(.., |message| PeerMessage::is_urgent(message));
                packets.push(Envelope {
                    from: *from,
                    to: *to,
                    message: Message::Raft(urgent.collect()),
                });
            }
        }
        packets.append(&mut envelopes);
        packets.retain(|packet| !matches!(&packet.message, Message::Raft(messages) if messages.is_empty()));
        packets
    }

    /// Decides whether and when a message is delivered.
    pub(crate) fn send(
        &mut self,
        envelope: &Envelope,
        now: Nanos,
        config: &SimConfig,
        rng: &mut Rng,
    ) -> DeliveryOutcome {
        let cut = match (envelope.from, envelope.to) {
            (Endpoint::Host(from), Endpoint::Host(to)) => {
                let is_call = matches!(envelope.message, Message::Snapshot(..) | Message::PeerRequest(..));
                self.cut.contains(&(from, to)) || (is_call && self.is_blocked(from, to))
            }
            (Endpoint::Host(member), Endpoint::Clients) | (Endpoint::Clients, Endpoint::Host(member)) => {
                self.unreachable.contains(&member)
            }
            _ => true,
        };
        let raft = matches!(envelope.message, Message::Raft(_));
        let members_only = envelope.from != Endpoint::Clients && envelope.to != Endpoint::Clients;
        let is_reset = |end| matches!(end, Endpoint::Host(id) if self.resets.get(&id) > Some(&now));
        let is_reset = raft && (is_reset(envelope.from) || is_reset(envelope.to));
        if cut || is_reset || (self.noisy && members_only && rng.chance(config.loss_ppm)) {
            return DeliveryOutcome::Lost;
        }
        let mut time = rng.within(100 * MICRO, MILLI) + u64::from(members_only) * config.peer_delay;
        if matches!(envelope.message, Message::Snapshot(..)) {
            time += rng.within(MILLI, SECOND / 2);
        }
        let late = self.noisy && rng.chance(config.delay_ppm);
        if late {
            let worst = if rng.percent(20) { 3 * SECOND } else { SECOND / 2 };
            time += rng.within(MILLI, worst);
        }
        let may_duplicate = raft && (SeededBug::ProposalTwice.is_on() || !envelope.message.proposes());
        let duplicate = may_duplicate && self.noisy && rng.chance(config.duplicate_ppm);
        let mut at = now + time;
        if let (Some(rate), Message::Raft(messages)) = (self.bytes_per_second, &envelope.message)
            && !messages.iter().all(|message| PeerMessage::is_urgent(message))
        {
            let bytes: u64 = messages.iter().map(|message| message.len() as u64).sum();
            let busy_until = self.busy_until.entry((envelope.from, envelope.to)).or_default();
            *busy_until = at.max(*busy_until) + bytes * SECOND / rate;
            at = *busy_until;
        } else if !(raft && self.noisy) {
            // Raft messages may overtake each other. Streams preserve their order.
            let last = self.last.entry((envelope.from, envelope.to)).or_default();
            at = at.max(*last + 1);
            *last = at;
        }
        let duplicate_at = duplicate.then(|| at + rng.within(MICRO, SECOND / 4));
        DeliveryOutcome::Arrives(at, duplicate_at)
    }
}
