//! Invariants of the consensus core.
//!
//! [`RaftCore::check_positions`] takes constant time and runs after every event in debug builds. Simulations also call
//! [`RaftCore::check_invariants`], which walks the log and the queues. A violation that would silently lose or corrupt
//! entries is asserted where it would arise, in all builds.

use super::{InvariantViolation, RaftCore};

/// Returns an [`InvariantViolation`] from the function unless the condition holds.
macro_rules! ensure {
    ($condition:expr, $($message:tt)+) => {
        if !$condition {
            return Err(InvariantViolation(format!($($message)+)));
        }
    };
}
pub(super) use ensure;

impl RaftCore {
    /// Checks all invariants. Takes time proportional to the length of the log.
    pub fn check_invariants(&self) -> Result<(), InvariantViolation> {
        self.check_positions()?;
        self.check_in_flight()?;
        self.log().check(self.raw.raft.term)?;
        self.proposals.check()?;
        self.reads.check()?;
        self.history.check(self.snapshot_marker_index)
    }

    /// Checks the relations between positions in the log, the oldest write in flight, and the messages that wait for
    /// writes.
    pub(super) fn check_positions(&self) -> Result<(), InvariantViolation> {
        let raft = &self.raw.raft;
        let (applied, committed) = (raft.raft_log.applied, raft.raft_log.committed);
        let (persisted, last) = (raft.raft_log.persisted, raft.raft_log.last_index());
        ensure!(
            applied <= committed.min(persisted) && committed.max(persisted) <= last,
            "applied {applied}, committed {committed}, persisted {persisted} and last index {last} are out of order"
        );
        let (base, held) = (self.log().first() - 1, self.log().last());
        ensure!(
            held == self.last_written_index,
            "the log in memory ends at {held}, but {} was written last",
            self.last_written_index
        );

        let marker = self.snapshot_marker_index;
        let installing = |index| {
            let mut installs = self.in_flight.iter().filter_map(|write| write.install.as_ref());
            marker == index || installs.any(|install| install.applied.index == index)
        };
        ensure!(
            base <= applied || installing(base),
            "the log in memory starts after {base}, but only {applied} is applied and no snapshot is being installed"
        );
        ensure!(
            marker <= applied || marker == base,
            "snapshot marker at {marker} is beyond the applied index {applied}"
        );
        let accepted = self.raw.snap().map(|snapshot| snapshot.get_metadata().index);
        let pending = self.pending_snapshot.map(|(index, _)| index);
        ensure!(
            accepted == pending,
            "raft has accepted snapshot {accepted:?}, but the files are those of {pending:?}"
        );
        ensure!(
            !self.is_leader() || !self.is_installing(),
            "a leader is installing a snapshot"
        );

        let (term, _) = self.durable_vote;
        ensure!(
            term <= raft.term,
            "durable term {term} is beyond the current term {}",
            raft.term
        );
        self.check_persisted()?;
        self.check_waiting_messages()
    }

    /// Checks that raft regards no entry as durable whose write is in flight. The member would otherwise acknowledge
    /// entries, or count them towards a quorum, that a crash can lose.
    pub(super) fn check_persisted(&self) -> Result<(), InvariantViolation> {
        let first = self.in_flight.iter().find_map(|write| write.first_index);
        let persisted = self.raw.raft.raft_log.persisted;
        ensure!(
            first.is_none_or(|first| persisted < first),
            "raft regards entries up to {persisted} as durable, but a write from {first:?} on is in flight"
        );
        Ok(())
    }

    /// Checks that every waiting message belongs to a write in flight. Otherwise it would never be sent.
    fn check_waiting_messages(&self) -> Result<(), InvariantViolation> {
        let oldest = self.in_flight.front().map(|write| write.number);
        let newest = self.in_flight.back().map(|write| write.number);
        if let Some(write) = self.in_flight.front() {
            ensure!(
                write.must_persist && write.number > self.persisted_number,
                "write {} is durable, but still counts as in flight",
                write.number
            );
        }
        let waiting = &self.messages_awaiting_persist;
        let (first, last) = (waiting.front().map(|(n, _)| *n), waiting.back().map(|(n, _)| *n));
        ensure!(
            first.is_none() || (first >= oldest && oldest.is_some() && last <= newest),
            "messages wait for writes {first:?} to {last:?}, but {oldest:?} to {newest:?} are in flight"
        );
        Ok(())
    }

    fn check_in_flight(&self) -> Result<(), InvariantViolation> {
        let numbers = || self.in_flight.iter().map(|write| write.number);
        ensure!(
            numbers().is_sorted_by(|one, next| one < next),
            "writes in flight are out of order: {:?}",
            numbers().collect::<Vec<_>>()
        );
        let bytes: u64 = self.in_flight.iter().map(|write| write.bytes).sum();
        ensure!(
            bytes == self.unpersisted_bytes,
            "writes in flight have {bytes} bytes, but {} are counted",
            self.unpersisted_bytes
        );
        let persisted = self.raw.raft.raft_log.persisted;
        let lost = self
            .in_flight
            .iter()
            .find(|write| write.first_index.is_some_and(|first| first <= persisted));
        ensure!(
            lost.is_none(),
            "raft regards entries up to {persisted} as durable, but write {:?} replaces some of them",
            lost.map(|write| write.number)
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{CoreOptions, Event, RecoveredState, bootstrap_entries};
    use super::*;
    use crate::{AppliedPosition, Configuration, PeerMessage};
    use bytes::Bytes;

    /// Returns the leader of a single-member cluster with three applied entries and two writes in flight.
    fn leader() -> RaftCore {
        let options = CoreOptions {
            id: 1,
            election_ticks: 10,
            pre_vote: true,
            advance_initial_election: true,
            read_retry_ticks: 5,
            request_ticks: 70,
            log_retain_entries: 5000,
            log_retain_bytes: 1 << 20,
            seed: 1,
        };
        let (entries, hard_state) = bootstrap_entries(&[(1, Bytes::new())]);
        let applied = AppliedPosition {
            index: 1,
            term: 1,
            configuration: Configuration {
                voters: vec![1],
                ..Configuration::default()
            },
        };
        let recovered = RecoveredState {
            entries,
            hard_state,
            applied,
            ..RecoveredState::default()
        };
        let mut core = RaftCore::new(options, recovered).unwrap();
        propose(&mut core, "a");
        while !core.in_flight.is_empty() {
            persist(&mut core);
        }
        let committed = core.committed();
        let applied = Event::Applied {
            index: committed,
            changes: Vec::new(),
        };
        core.handle(applied).unwrap();
        propose(&mut core, "b");
        propose(&mut core, "c");
        assert_eq!((committed, core.in_flight.len()), (3, 2));
        core.check_invariants().unwrap();
        core
    }

    fn propose(core: &mut RaftCore, data: &'static str) {
        core.handle(Event::Propose(vec![Bytes::from_static(data.as_bytes())]))
            .unwrap();
        while core.poll().is_some() {}
    }

    fn persist(core: &mut RaftCore) {
        let number = core.in_flight[0].number;
        core.handle(Event::Persisted(number)).unwrap();
        while core.poll().is_some() {}
    }

    #[test]
    fn each_seeded_violation_is_found() {
        type Seed = (&'static str, fn(&mut RaftCore));
        let seeds: &[Seed] = &[
            ("are out of order", |core| {
                core.raw.raft.raft_log.applied = core.committed() + 1
            }),
            ("are out of order", |core| {
                core.raw.raft.raft_log.committed = core.last_written_index + 1
            }),
            ("are out of order", |core| {
                core.raw.raft.raft_log.persisted = core.last_written_index + 1
            }),
            ("was written last", |core| core.last_written_index -= 1),
            ("no snapshot is being installed", |core| {
                core.raw.mut_store().compact(5)
            }),
            ("beyond the applied index", |core| core.snapshot_marker_index = 4),
            ("the files are those of", |core| {
                core.pending_snapshot = Some((9, 1))
            }),
            ("a leader is installing", |core| {
                core.raw.mut_store().compact(4);
                core.snapshot_marker_index = 4;
            }),
            ("beyond the current term", |core| core.durable_vote.0 += 1),
            ("as durable, but a write from", |core| {
                core.raw.raft.raft_log.persisted = 4
            }),
            ("still counts as in flight", |core| {
                core.persisted_number = core.in_flight[0].number
            }),
            ("messages wait for writes", |core| {
                let number = core.in_flight[1].number + 1;
                let waiting = (number, Vec::<PeerMessage>::new());
                core.messages_awaiting_persist.push_back(waiting);
            }),
            ("messages wait for writes", |core| {
                let number = core.in_flight[0].number - 1;
                let waiting = (number, Vec::<PeerMessage>::new());
                core.messages_awaiting_persist.push_back(waiting);
            }),
            ("writes in flight are out of order", |core| {
                core.in_flight[1].number = core.in_flight[0].number
            }),
            ("writes in flight have", |core| core.unpersisted_bytes += 1),
            ("replaces some of them", |core| {
                core.in_flight[1].first_index = Some(3)
            }),
        ];
        for (number, (expected, seed)) in seeds.iter().enumerate() {
            let mut core = leader();
            seed(&mut core);
            let found = core.check_invariants();
            let violation = found.expect_err(expected);
            assert!(violation.0.contains(expected), "seed {number}: {violation}");
        }
    }

    /// Runs in all builds: an acknowledged entry must be durable.
    #[test]
    #[should_panic(expected = "as durable, but a write from")]
    fn core_stops_before_it_acknowledges_an_entry_in_flight() {
        let mut core = leader();
        core.in_flight[1].first_index = Some(4);
        persist(&mut core);
    }
}
