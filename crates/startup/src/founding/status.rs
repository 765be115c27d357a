//! The message between members, and the decision whether two of them have the same history.

use crate::founding::{FoundingBug, Record, Stage, Start};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use support::seeded_bugs::seeded_bug;

/// The state of a member as it sends it to the others.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Status {
    /// Its durable state.
    pub(crate) record: Record,
    /// The members that it knows, and whether each has published its client URLs.
    pub(crate) members: BTreeMap<u64, bool>,
    /// Whether it has had a quorum since its start. Otherwise `members` can be far behind.
    pub(crate) is_ready: bool,
    /// Whether it is new, and has heard from a member of a previous founding.
    pub(crate) has_heard: bool,
}

/// Relation between the histories of two members.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Relation {
    /// They belong to one founding, as far as their states show.
    Same,
    /// They belong to different foundings, or one of them has lost its data.
    Foreign,
    /// Their cluster IDs differ, or one of them is too far behind for a decision.
    Unknown,
}

impl Status {
    /// Returns the status of a member that has not opened its store.
    pub(crate) fn of_record(record: Record) -> Status {
        Status {
            record,
            members: BTreeMap::new(),
            is_ready: false,
            has_heard: false,
        }
    }

    /// Returns the status that stands for a member that runs etcd or an earlier version.
    pub(crate) fn of_earlier_program(ids: (u64, u64), members: BTreeMap<u64, bool>) -> Status {
        Status {
            members,
            ..Status::of_record(Record::at_start(None, ids, Start::Join(None), 0))
        }
    }

    /// Compares two members. The result does not depend on their order.
    pub(crate) fn relation(&self, other: &Status) -> Relation {
        let same_if = |is_same| {
            if is_same {
                Relation::Same
            } else {
                Relation::Foreign
            }
        };
        match (self.record.stage, other.record.stage) {
            _ if self.record.cluster != other.record.cluster => Relation::Unknown,
            (Stage::Identified(own), Stage::Identified(theirs)) => same_if(own == theirs),
            (Stage::Unidentified, Stage::Unidentified) => Relation::Same,
            (Stage::New, Stage::New) => same_if(self.began_like(other)),
            (Stage::Identified(_), _) | (Stage::Unidentified, Stage::New) => self.relation_to_later(other),
            (_, Stage::Identified(_)) | (Stage::New, Stage::Unidentified) => other.relation_to_later(self),
        }
    }

    #[seeded_bug(FoundingBug::RevisionNotCompared, return true)]
    fn began_like(&self, other: &Status) -> bool {
        self.record.revision == other.record.revision
    }

    /// Compares this member with one that has not reached its stage.
    #[seeded_bug(FoundingBug::DirectoryNotCompared, *directory == later.record.directory => true)]
    fn relation_to_later(&self, later: &Status) -> Relation {
        let member = later.record.member;
        if let Some(directory) = self.record.directories.get(&member) {
            return match *directory == later.record.directory {
                true => Relation::Same,
                false => Relation::Foreign,
            };
        }
        let has_other_data = self.record.stage.id().is_some() && !self.began_like(later);
        // A member that has joined later passes through old lists of members while it catches up.
        let is_current = self.is_ready || self.record.accepted.is_some() || self.record.stage.id().is_none();
        match (later.record.stage, self.members.get(&member)) {
            // A new member cannot have published anything.
            (Stage::New, Some(true)) => Relation::Foreign,
            (Stage::New, _) if has_other_data => Relation::Foreign,
            (Stage::New, _) if !is_current => Relation::Unknown,
            // It has run an earlier program in this cluster.
            (_, Some(true)) => Relation::Same,
            // A member that has published its URLs, but not here, has done so in another cluster.
            (_, Some(false)) if later.members.get(&member) != Some(&true) => Relation::Same,
            _ if self.is_ready => Relation::Foreign,
            _ => Relation::Unknown,
        }
    }
}

/// Returns whether a member must stop because `refusing` of its `voters` belong to another founding.
#[seeded_bug(FoundingBug::MinorityStops, return refusing > 0)]
pub(crate) fn is_outvoted(refusing: usize, voters: usize) -> bool {
    refusing > voters / 2
}
