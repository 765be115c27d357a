//! The durable state of one member.

use crate::founding::FoundingBug;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use std::num::ParseIntError;
use std::str::FromStr;
use support::seeded_bugs::seeded_bug;

/// Revision of a store that has never had a key.
pub const EMPTY_REVISION: i64 = 1;

/// Recorded directories: more members than a cluster has in its life.
const DIRECTORIES_MAX: usize = 4096;

/// The number in a [`model::ClusterId`], as it is stored and sent.
type ClusterNumber = u64;
/// The number in a [`model::MemberId`], as it is stored and sent.
type MemberNumber = u64;
/// A random number that a data directory gets at its first start. A member that has lost its data returns with the same
/// member ID, but with another one of these.
type DirectoryId = u64;

/// Identity of a founding. Its text is 32 hexadecimal digits.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct FoundingId(pub u128);

/// Progress of a member towards its founding ID.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Stage {
    /// An initial member, empty or restored, that has not taken part in raft.
    New,
    /// A member of a cluster that etcd or an earlier version has founded.
    Unidentified,
    /// A member of this founding.
    Identified(FoundingId),
}

/// A Paxos ballot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct Ballot {
    /// Number of the attempt; 0 before the first.
    pub(crate) round: u64,
    /// Directory of the proposer. Its member ID could return without its promises.
    pub(crate) directory: DirectoryId,
}

/// An ID that was proposed in a ballot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Proposal {
    /// The ballot.
    pub ballot: Ballot,
    /// The ID.
    pub id: FoundingId,
    /// Directories of the members whose promises the proposal relies on, by member ID.
    pub founders: BTreeMap<MemberNumber, DirectoryId>,
}

/// The state of a member that must be durable before another member sees it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Record {
    /// etcd's cluster ID.
    pub cluster: ClusterNumber,
    /// etcd's member ID.
    pub member: MemberNumber,
    /// Random number of this data directory.
    pub directory: DirectoryId,
    /// The founding, as far as it is known.
    pub stage: Stage,
    /// Revision with which the founding began. Higher than [`EMPTY_REVISION`] after a restore.
    pub revision: i64,
    /// Whether the log has had entries of a leader.
    pub has_history: bool,
    /// Directories of the present and former members of this founding, by member ID.
    pub directories: BTreeMap<MemberNumber, DirectoryId>,
    /// Peer URLs of the voters, so that they can be asked before the store is opened.
    pub voters: BTreeMap<MemberNumber, Vec<String>>,
    /// Highest ballot seen.
    pub promised: Ballot,
    /// Last accepted proposal.
    pub accepted: Option<Proposal>,
}

/// The way in which a member starts.
#[derive(Clone, Copy, Debug)]
pub enum Start<'a> {
    /// As an initial member without a log.
    Found,
    /// As an added member without a log. Has the record of a running member, unless that one runs an earlier program.
    Join(Option<&'a Record>),
    /// With a log.
    Restart {
        /// Whether the log has entries of a leader, in addition to the initial members.
        has_history: bool,
    },
    /// With a log and `--force-new-cluster`, which begins the founding with this random ID.
    Force(FoundingId),
}

impl Record {
    /// Returns the record with which a member starts. `stored` is that of its data directory, and `random` becomes the
    /// number of a directory without a valid one.
    #[seeded_bug(FoundingBug::ForcedClusterKeepsId, match (start, stored) {..} => match stored {
        Some(stored) if matches!(start, Start::Force(_)) => stored,
        stored => _,
    })]
    pub fn at_start(
        stored: Option<Record>,
        (cluster, member): (ClusterNumber, MemberNumber),
        start: Start<'_>,
        random: DirectoryId,
    ) -> Record {
        let new = |stage| Record {
            cluster,
            member,
            directory: random,
            stage,
            revision: EMPTY_REVISION,
            has_history: false,
            directories: BTreeMap::new(),
            voters: BTreeMap::new(),
            promised: Ballot::default(),
            accepted: None,
        };
        // The file outlives a log that was removed, or replaced by a restored one.
        let stored = stored.filter(|stored| (stored.cluster, stored.member) == (cluster, member));
        match (start, stored) {
            (Start::Found, _) => new(Stage::New),
            (Start::Join(Some(running)), _) if running.stage.id().is_some() => Record {
                revision: running.revision,
                directories: running.directories.clone(),
                ..new(running.stage)
            },
            (Start::Join(_), _) => new(Stage::Unidentified),
            (Start::Force(id), _) => Record {
                directories: [(member, random)].into(),
                ..new(Stage::Identified(id))
            },
            (Start::Restart { has_history: false }, Some(stored)) if !stored.has_history => stored,
            (Start::Restart { has_history: false }, _) => new(Stage::New),
            (Start::Restart { has_history: true }, None) => new(Stage::Unidentified),
            // An earlier program has continued the log.
            (Start::Restart { has_history: true }, Some(stored)) if stored.stage == Stage::New => Record {
                stage: Stage::Unidentified,
                ..stored
            },
            (Start::Restart { has_history: true }, Some(stored)) => stored,
        }
    }

    /// Returns whether this member would found a cluster without data.
    pub(crate) fn is_empty(&self) -> bool {
        self.stage == Stage::New && self.revision <= EMPTY_REVISION
    }

    /// Records the directory of a member, unless one is recorded.
    pub(crate) fn add_directory(&mut self, member: u64, directory: u64) {
        if self.directories.len() < DIRECTORIES_MAX {
            self.directories.entry(member).or_insert(directory);
        }
    }
}

impl Stage {
    /// Returns the founding ID if there is one.
    pub fn id(self) -> Option<FoundingId> {
        match self {
            Stage::Identified(id) => Some(id),
            Stage::New | Stage::Unidentified => None,
        }
    }

    /// Returns whether a member in this stage accepts raft messages, snapshots and forwarded requests from one in the
    /// stage `caller`. etcd and earlier versions have none.
    #[seeded_bug(FoundingBug::IdNotCompared, caller == self => _ || (self.id().is_some() && caller.id().is_some()))]
    pub fn accepts(self, caller: Option<Stage>) -> bool {
        self != Stage::New && caller.is_none_or(|caller| caller == self)
    }
}

impl fmt::Display for FoundingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl From<FoundingId> for String {
    fn from(id: FoundingId) -> String {
        id.to_string()
    }
}

impl TryFrom<String> for FoundingId {
    type Error = ParseIntError;

    fn try_from(text: String) -> Result<FoundingId, ParseIntError> {
        u128::from_str_radix(&text, 16).map(FoundingId)
    }
}

impl fmt::Display for Stage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stage::New => f.write_str("new"),
            Stage::Unidentified => f.write_str("unidentified"),
            Stage::Identified(id) => id.fmt(f),
        }
    }
}

impl FromStr for Stage {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<Stage, ParseIntError> {
        match text {
            "new" => Ok(Stage::New),
            "unidentified" => Ok(Stage::Unidentified),
            id => u128::from_str_radix(id, 16).map(|id| Stage::Identified(FoundingId(id))),
        }
    }
}

impl From<Stage> for String {
    fn from(stage: Stage) -> String {
        stage.to_string()
    }
}

impl TryFrom<String> for Stage {
    type Error = ParseIntError;

    fn try_from(text: String) -> Result<Stage, ParseIntError> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_does_not_outlive_its_log() {
        let id = Stage::Identified(FoundingId(7));
        let mut stored = Record::at_start(None, (1, 2), Start::Force(FoundingId(7)), 3);
        stored.has_history = true;
        let stage = |ids, start| Record::at_start(Some(stored.clone()), ids, start, 4).stage;
        let restart = |has_history| Start::Restart { has_history };
        assert_eq!(stage((1, 2), restart(true)), id);
        assert_eq!(stage((1, 2), restart(false)), Stage::New, "restored log");
        assert_eq!(stage((1, 2), Start::Found), Stage::New, "removed log");
        assert_eq!(stage((1, 2), Start::Join(None)), Stage::Unidentified);
        assert_eq!(
            stage((1, 5), restart(true)),
            Stage::Unidentified,
            "log of another member"
        );
    }
}
