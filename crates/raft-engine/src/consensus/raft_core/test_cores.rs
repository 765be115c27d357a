//! Cores for the unit tests of their parts.

use bytes::Bytes;

use crate::consensus::{CoreOptions, RaftCore, RecoveredState, bootstrap_entries};
use crate::{AppliedPosition, Configuration};

/// Returns a single voter that retains up to this many entries, and bytes.
pub(crate) fn single_voter(learners: Vec<u64>, retained: u64) -> RaftCore {
    let options = CoreOptions {
        id: 1,
        election_ticks: 10,
        pre_vote: true,
        advance_initial_election: true,
        read_retry_ticks: 5,
        request_ticks: 70,
        log_retain_entries: retained,
        log_retain_bytes: retained,
        seed: 1,
    };
    let (entries, hard_state) = bootstrap_entries(&[(1, Bytes::new())]);
    let configuration = Configuration {
        voters: vec![1],
        learners,
        ..Configuration::default()
    };
    let applied = AppliedPosition {
        index: 1,
        term: 1,
        configuration,
    };
    let recovered = RecoveredState {
        entries,
        hard_state,
        applied,
        ..RecoveredState::default()
    };
    RaftCore::new(options, recovered).unwrap()
}
