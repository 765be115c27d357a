//! The decisions of a repair, without I/O.

use crate::repair::RepairBug;
use raft_engine::consensus::HardState;
use serde::{Deserialize, Serialize};
use support::seeded_bugs::seeded_bug;
use wal::Recovered;

/// The files that are damaged.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Part {
    /// The store. The log is intact.
    Store,
    /// The log, and perhaps the store.
    Log,
}

impl Part {
    /// Returns the name in messages and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Part::Store => "store",
            Part::Log => "log",
        }
    }
}

/// Damage that was found.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Damage {
    /// The damaged files.
    pub part: Part,
    /// The error, with file and position.
    pub reason: String,
}

/// The voters of a cluster, as a member sees them. Learners do not count, because they may have no data yet.
#[derive(Clone, Copy, Debug)]
pub struct Voters {
    /// All of them, with the member if it is one.
    pub all: usize,
    /// The others that have started at some time.
    pub others: usize,
    /// Those of the others that are connected.
    pub up: usize,
}

/// Reaction of a member that has found damage, but can still run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reaction {
    /// It stops for a repair.
    Repair,
    /// It continues, because no member could supply the data.
    Alone,
    /// It continues until more members are up, because the cluster needs its vote.
    Needed,
}

/// Decides whether a member stops. Damage that may never be read must not end a working cluster. A member that continues
/// returns no wrong data, because each read compares checksums.
pub fn react(part: Part, Voters { all, others, up }: Voters) -> Reaction {
    // With two voters, waiting does not help. The cluster pauses for the repair, if that needs no quorum.
    let is_always_needed = others <= all / 2;
    match part {
        _ if up > all / 2 => Reaction::Repair,
        _ if others == 0 => Reaction::Alone,
        Part::Log if is_always_needed => Reaction::Alone,
        Part::Store if is_always_needed && up == others => Reaction::Repair,
        Part::Store | Part::Log => Reaction::Needed,
    }
}

/// The next step of a repair. Each can be repeated.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// Fetch and verify a store. The member's files are unchanged.
    Fetch,
    /// Rename the damaged files.
    SetAside,
    /// Make the log continue from the fetched store.
    AlignLog,
    /// Make the fetched store the current one.
    Activate,
    /// Remove the files that earlier repairs have set aside.
    Clean,
    /// Nothing: the member may run.
    Idle,
}

impl Phase {
    /// Returns the phase after this one has succeeded.
    pub(crate) fn next(self) -> Phase {
        match self {
            Phase::Fetch => Phase::SetAside,
            Phase::SetAside => Phase::AlignLog,
            Phase::AlignLog => Phase::Activate,
            Phase::Activate => Phase::Clean,
            Phase::Clean | Phase::Idle => Phase::Idle,
        }
    }
}

/// The change that lets a log continue from a store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Alignment {
    /// None: the log has the store's last entry.
    Keep,
    /// The log begins again after the store, with this state. Its entries are in the store or can never be committed.
    Reset(HardState),
    /// The store cannot be used, for this reason.
    Impossible(&'static str),
}

/// Compares an intact log with a store at `index` and `term`.
#[seeded_bug(RepairBug::OldStoreAccepted, if index < log.marker.index { return Alignment::Keep })]
#[seeded_bug(RepairBug::LogAlwaysReset, term_in_log == Some(term) => _ && index <= log.marker.index)]
#[seeded_bug(RepairBug::VoteForgotten, state.term >= term => false)]
pub(crate) fn align(log: &Recovered, state: HardState, (index, term): (u64, u64)) -> Alignment {
    let term_in_log = match index.checked_sub(log.marker.index) {
        None => return Alignment::Impossible("it ends before this member's log begins"),
        Some(0) => Some(log.marker.term),
        Some(past) => log.entries.get(past as usize - 1).map(|entry| entry.term),
    };
    if term_in_log == Some(term) {
        return Alignment::Keep;
    }
    if term_in_log.is_some_and(|known| known != term) && index <= state.commit.max(log.marker.index) {
        return Alignment::Impossible("it contradicts a committed entry of this member's log");
    }
    let keeps_vote = state.term >= term;
    Alignment::Reset(HardState {
        term: if keeps_vote { state.term } else { term },
        vote: if keeps_vote { state.vote } else { 0 },
        commit: index,
    })
}

/// Returns the state of a log that replaces a corrupt one. The vote for `member` itself stands for the forgotten one.
pub(crate) fn state_after_loss(member: u64, (index, term): (u64, u64)) -> HardState {
    HardState {
        term,
        vote: member,
        commit: index,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_stops_only_if_that_can_help() {
        use Reaction::{Alone, Needed, Repair};
        let cases = [
            ((1, 0, 0), Alone, Alone),
            // A learner.
            ((1, 1, 1), Repair, Repair),
            ((2, 1, 1), Repair, Alone),
            ((2, 1, 0), Needed, Alone),
            ((3, 2, 2), Repair, Repair),
            ((3, 2, 1), Needed, Needed),
            ((5, 4, 3), Repair, Repair),
            ((5, 4, 2), Needed, Needed),
        ];
        for ((all, others, up), store, log) in cases {
            let voters = Voters { all, others, up };
            assert_eq!(
                [Part::Store, Part::Log].map(|part| react(part, voters)),
                [store, log],
                "{voters:?}"
            );
        }
    }
}
