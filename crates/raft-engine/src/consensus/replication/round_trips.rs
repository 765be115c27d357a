//! Measures the round trip between the leader and each follower, and decides which messages are worth sending to save one.
//!
//! These decisions concern speed only. Any of them is safe, so a wrong clock can do no harm.
//!
//! The `context` of a heartbeat has the leader's time, and every release and etcd return it unchanged. The smallest recent
//! sample counts, because the others include queues that more messages would only lengthen.

use std::collections::BTreeMap;
use std::time::Duration;

use raft::eraftpb::{Message, MessageType};

use crate::consensus::raft_node::RaftNode;

/// Flag in the `reject_hint` of a heartbeat: the follower may send term queries. Also the position of the round trip.
const MAY_QUERY_TERMS: u64 = 1 << 4;
const ROUND_TRIP_SHIFT: u32 = 12;
const ROUND_TRIP_UNIT: Duration = Duration::from_micros(100);
/// Flag in a heartbeat response: the follower takes grants and responds to term queries.
const TAKES_PART: u64 = 1 << 5;

/// Round trip below which the additional messages cost about as much time as they save.
const FAR: Duration = Duration::from_micros(500);

/// Samples before which a follower counts as near. The first ones are from an election or a start, when members are busy.
const SAMPLES_MIN: u8 = 15;

/// Ticks after which the samples before the last such period are forgotten.
const PERIOD_TICKS: u64 = 600;

/// Limits for the concurrent rounds of reads. With one, a read that just misses a round waits for two. Between the limits
/// there is one more for each [`FAR`] of the round trip, so the rate of messages does not depend on the distance.
const READ_ROUNDS_MIN: usize = 2;
pub(crate) const READ_ROUNDS_MAX: usize = 128;

struct Follower {
    /// The smallest sample of this period and of the previous one.
    samples: [Duration; 2],
    count: u8,
    takes_part: bool,
    /// Expected duration of its syncs and applies.
    delay: Duration,
}

impl Follower {
    fn round_trip(&self) -> Duration {
        match self.count >= SAMPLES_MIN {
            true => self.samples[0].min(self.samples[1]),
            false => Duration::ZERO,
        }
    }
}

pub(crate) struct RoundTrips {
    /// Whether this member saves round trips at all.
    pub(crate) is_enabled: bool,
    /// Time since the start of the engine.
    pub(crate) now: Duration,
    /// A leader's followers that have responded in this term.
    followers: BTreeMap<u64, Follower>,
    /// A follower's round trip to its leader, and whether it may send term queries.
    advice: Option<(Duration, bool)>,
}

impl Default for RoundTrips {
    fn default() -> Self {
        Self {
            is_enabled: true,
            now: Duration::ZERO,
            followers: BTreeMap::new(),
            advice: None,
        }
    }
}

impl RoundTrips {
    pub(crate) fn leader_changed(&mut self) {
        self.followers.clear();
        self.advice = None;
    }

    pub(crate) fn tick(&mut self, raft: &RaftNode) {
        self.followers.retain(|id, _| raft.peer(*id).is_some());
        if raft.now().is_multiple_of(PERIOD_TICKS) {
            for follower in self.followers.values_mut() {
                follower.samples = [Duration::MAX, follower.samples[0]];
            }
            self.followers.retain(|_, it| it.samples[1] < Duration::MAX);
        }
    }

    /// Returns the followers for which a grant saves more than it costs: reads wait for the sync of granted entries.
    pub(crate) fn gaining_from_grants(&self) -> impl Iterator<Item = u64> {
        let gains = |it: &Follower| {
            self.is_enabled && it.takes_part && it.round_trip() >= FAR && it.delay <= 2 * it.round_trip()
        };
        (self.followers.iter()).filter_map(move |(id, follower)| gains(follower).then_some(*id))
    }

    /// Returns this follower's round trip to its leader, or zero if it is short or unknown.
    pub(crate) fn to_leader(&self) -> Duration {
        self.advice.map_or(Duration::ZERO, |(round_trip, _)| round_trip)
    }

    /// Returns this leader's round trip to a follower, or zero if it is unknown.
    pub(crate) fn to_follower(&self, id: u64) -> Duration {
        self.followers
            .get(&id)
            .map_or(Duration::ZERO, Follower::round_trip)
    }

    pub(crate) fn may_query_terms(&self) -> bool {
        self.is_enabled && self.advice.is_some_and(|(_, may_query)| may_query)
    }

    pub(crate) fn read_rounds_max(&self) -> usize {
        let as_leader = || self.followers.values().map(Follower::round_trip).min();
        let round_trip = self.advice.map(|(it, _)| it).or_else(as_leader);
        let further = round_trip.map_or(0, |it| (it.as_micros() / FAR.as_micros()) as usize);
        READ_ROUNDS_MIN.saturating_add(further).min(READ_ROUNDS_MAX)
    }

    /// Adds this module's fields to a heartbeat or its response. `read_round` comes back with the response.
    pub(crate) fn stamp(&self, raft: &RaftNode, read_round: u64, message: &mut Message) {
        match message.get_msg_type() {
            MessageType::MsgHeartbeat => {
                let context = [read_round, self.now.as_micros() as u64].map(u64::to_be_bytes);
                message.context = context.concat().into();
                let round_trip = self.followers.get(&message.to).map(Follower::round_trip);
                if let Some(round_trip) = round_trip.filter(|it| *it >= FAR) {
                    let units = (round_trip.as_micros() / ROUND_TRIP_UNIT.as_micros()).min(u16::MAX.into());
                    message.reject_hint |= (units as u64) << ROUND_TRIP_SHIFT;
                    message.reject_hint |=
                        u64::from(self.wants_term_queries(raft, message.to)) * MAY_QUERY_TERMS;
                }
            }
            MessageType::MsgHeartbeatResponse => {
                message.reject_hint |= u64::from(self.is_enabled) * TAKES_PART
            }
            _ => {}
        }
    }

    /// etcd would forward a term query to the leader, and older versions drop it.
    fn wants_term_queries(&self, raft: &RaftNode, reader: u64) -> bool {
        let takes_part = |(id, follower): (&u64, &Follower)| follower.takes_part || !raft.is_voter(*id);
        self.is_enabled && !raft.is_partner(reader) && self.followers.iter().all(takes_part)
    }

    /// Call after raft has processed the heartbeat, with its term and `reject_hint`.
    pub(crate) fn read_heartbeat(&mut self, raft: &RaftNode, term: u64, hint: u64) {
        if term == raft.term() && !raft.is_leader() {
            let round_trip = ROUND_TRIP_UNIT * u32::from((hint >> ROUND_TRIP_SHIFT) as u16);
            self.advice = Some((round_trip, hint & MAY_QUERY_TERMS != 0));
        }
    }

    /// Takes a sample from the response to a heartbeat of this leader, and returns the round of reads in it. `delay` is
    /// the expected duration of the follower's syncs and applies.
    pub(crate) fn read_response(
        &mut self,
        raft: &RaftNode,
        response: &Message,
        delay: Duration,
    ) -> Option<u64> {
        let is_current =
            raft.is_leader() && response.term == raft.term() && raft.peer(response.from).is_some();
        let (true, ([round, sent], [])) = (is_current, response.context.as_chunks()) else {
            return None;
        };
        let sample = self
            .now
            .saturating_sub(Duration::from_micros(u64::from_be_bytes(*sent)));
        let before = self.followers.get(&response.from);
        let [current, previous] = before.map_or([Duration::MAX; 2], |it| it.samples);
        let follower = Follower {
            samples: [current.min(sample), previous],
            count: before.map_or(0, |it| it.count).saturating_add(1),
            takes_part: response.reject_hint & TAKES_PART != 0,
            delay,
        };
        self.followers.insert(response.from, follower);
        Some(u64::from_be_bytes(*round))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::consensus::raft_core::test_cores::single_voter;
    use crate::consensus::{Event, RaftCore};

    const MILLI: Duration = Duration::from_millis(1);

    fn leader() -> RaftCore {
        let mut core = single_voter(vec![2], 100);
        core.handle(Event::Campaign).unwrap();
        assert!(core.raft.is_leader());
        core
    }

    /// Sends a heartbeat to member 2, which has the state `follower`, and returns its response after `time`.
    fn exchange(leader: &mut RoundTrips, follower: &mut RoundTrips, time: Duration, delay: Duration) {
        let raft = &self::leader().raft;
        let mut message = Message {
            msg_type: MessageType::MsgHeartbeat,
            to: 2,
            term: raft.term(),
            ..Message::default()
        };
        leader.stamp(raft, 7, &mut message);
        follower.read_heartbeat(&single_voter(Vec::new(), 1).raft, 1, message.reject_hint);
        (message.msg_type, message.from, message.reject_hint) = (MessageType::MsgHeartbeatResponse, 2, 0);
        follower.stamp(raft, 0, &mut message);
        leader.now += time;
        assert_eq!(leader.read_response(raft, &message, delay), Some(7));
    }

    #[test]
    fn grants_go_to_distant_followers_that_take_part_and_sync_fast_enough() {
        for (time, delay, both_enabled, expected) in [
            (10 * MILLI, 20 * MILLI, (true, true), 1),
            (10 * MILLI, 21 * MILLI, (true, true), 0),
            (MILLI / 4, Duration::ZERO, (true, true), 0),
            (10 * MILLI, MILLI, (false, true), 0),
            (10 * MILLI, MILLI, (true, false), 0),
        ] {
            let (mut leader, mut follower) = (RoundTrips::default(), RoundTrips::default());
            (leader.is_enabled, follower.is_enabled) = both_enabled;
            for _ in 0..SAMPLES_MIN {
                assert_eq!(leader.gaining_from_grants().count(), 0);
                exchange(&mut leader, &mut follower, time, delay);
            }
            assert_eq!(
                leader.gaining_from_grants().count(),
                expected,
                "{time:?} {delay:?}"
            );
        }
    }

    #[test]
    fn both_sides_run_more_rounds_of_reads_by_the_smallest_sample() {
        let (mut leader, mut follower) = (RoundTrips::default(), RoundTrips::default());
        assert_eq!(leader.read_rounds_max(), READ_ROUNDS_MIN);
        for time in [900 * MILLI, 10 * MILLI, 30 * MILLI].repeat(SAMPLES_MIN.into()) {
            exchange(&mut leader, &mut follower, time, MILLI);
        }
        assert_eq!((leader.read_rounds_max(), follower.read_rounds_max()), (22, 22));
        let raft = &self::leader().raft;
        leader.tick(raft);
        exchange(&mut leader, &mut follower, 900 * MILLI, MILLI);
        assert_eq!(leader.read_rounds_max(), 22);
        leader.tick(raft);
        assert_eq!(leader.read_rounds_max(), READ_ROUNDS_MAX);
    }
}
