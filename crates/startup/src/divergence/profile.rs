//! The message in which a member describes its history, and the comparison of two of them.

use super::absences::Finding;
use super::choice::{Choices, HistoryId};
use super::file::{Descent, History};
use crate::founding::{self, Record, Stage, Status};
use crate::{Caller, StartBug};
use model::MemberId;
use serde::{Deserialize, Serialize};
use state_machine::lineage::Lineage;
use state_machine::membership::Member;
use std::collections::{BTreeMap, BTreeSet};
use support::seeded_bugs::seeded_bug;

/// The way in which a data directory has entered its cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Origin {
    /// It has founded the cluster without data.
    Empty,
    /// It has founded the cluster through a restore on start.
    Backup,
    /// An operator has restored a snapshot into it.
    Restored,
    /// An operator has started it with `--force-new-cluster`.
    Forced,
    /// It has taken the ID that a running cluster had for its address.
    Joined,
    /// A leader has given it an ID.
    Admitted,
    /// etcd or an earlier version has created it.
    #[default]
    #[serde(other)]
    Unknown,
}

/// The state of a member as it sends it to the others.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Profile {
    pub(crate) status: Status,
    /// The members that it knows. Earlier versions may report only the addresses of the voters.
    pub(crate) members: Vec<Member>,
    /// Whether it has sent `status`. Otherwise it runs etcd or a version without foundings.
    pub(crate) has_founding: bool,
    /// `None` for a version without lineages.
    pub(crate) details: Option<Details>,
}

/// The part of a profile that earlier versions ignore.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Details {
    /// Random number of the process.
    pub(crate) process: u64,
    /// The peer URLs that it advertises.
    pub(crate) peer_urls: Vec<String>,
    pub(crate) origin: Origin,
    pub(crate) has_served: bool,
    pub(crate) has_leader: bool,
    pub(crate) lineage: Lineage,
    /// IDs of the members that its cluster has removed.
    pub(crate) removed: BTreeSet<u64>,
    /// The members that it has removed with `--force-new-cluster`, and whose addresses no member has taken since.
    pub(crate) former: Vec<Member>,
    /// The replicas that continue in its founding, if that began with the promotion of a standby.
    pub(crate) promoted: Option<BTreeSet<u64>>,
    /// `None` for a version that sends none of the following fields.
    pub(crate) descent: Option<Descent>,
    /// Time since it has first served this history.
    pub(crate) age_ms: Option<u64>,
    /// Whether it has advertised other peer URLs then.
    pub(crate) has_moved: bool,
    /// Digest of the `--initial-cluster-token` with which it has last had a quorum, or else of its present one.
    pub(crate) token: Option<u32>,
    pub(crate) auth_revision: u64,
    /// Its findings about the processes with another history at the addresses of its members.
    pub(crate) findings: BTreeMap<u64, Finding>,
    /// The members that have never run, as it has observed since it last had a leader.
    pub(crate) unused: BTreeSet<u64>,
    /// The members to which it is connected, at their listed addresses.
    pub(crate) present: BTreeSet<u64>,
    pub(crate) choices: Choices,
    /// `None` until its store is open.
    pub(crate) usage: Option<Usage>,
}

/// The figures that help an operator to choose between two histories.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Usage {
    pub(crate) revision: i64,
    /// Time since the revision has changed, if this process has seen that.
    pub(crate) write_age_ms: Option<u64>,
    pub(crate) clients: u64,
}

/// The fields that follow those of the status in its JSON object.
#[derive(Serialize, Deserialize)]
struct Extension {
    #[serde(default)]
    member_list: Vec<Member>,
    details: Option<Details>,
}

impl Profile {
    /// Returns the profile of a member whose store is not open.
    pub(crate) fn of_files(record: Record, history: &History, process: u64, peer_urls: &[String]) -> Profile {
        let mut lineage = history.lineage.clone();
        lineage.founding = record.stage.id().map(|id| id.0);
        let mut profile = Profile::of_status(Status::of_record(record));
        // An earlier version keeps the record up to date, but not the history.
        let voters = history.members.iter().filter(|member| !member.is_learner);
        let voters = voters.map(|member| (&member.id.0, &member.peer_urls));
        if profile.members.is_empty() || voters.eq(&profile.status.record.voters) {
            profile.members.clone_from(&history.members);
        }
        profile.details = Some(Details {
            process,
            peer_urls: peer_urls.to_vec(),
            origin: history.origin,
            has_served: history.has_served,
            former: history.former.clone(),
            promoted: history.promoted.clone(),
            descent: Some(history.descent.clone()),
            has_moved: history
                .first_served
                .as_ref()
                .is_some_and(|first| !overlap(&first.peer_urls, peer_urls)),
            auth_revision: history.auth_revision,
            choices: history.choices.clone(),
            lineage,
            ..Details::default()
        });
        profile
    }

    /// Returns the profile of a member that has sent only a status.
    pub fn of_status(status: Status) -> Profile {
        let voters = status.record.voters.iter();
        Profile {
            members: voters.map(|(id, urls)| unnamed(*id, urls.clone())).collect(),
            status,
            has_founding: true,
            details: None,
        }
    }

    /// Returns the profile of a member at `url` that runs etcd or a version without foundings.
    pub fn of_earlier_program(url: &str, cluster: u64, members: Vec<Member>) -> Profile {
        let own = members
            .iter()
            .find(|member| member.peer_urls.iter().any(|own| own == url));
        let published = members
            .iter()
            .map(|member| (member.id.0, !member.client_urls.is_empty()));
        Profile {
            status: Status::of_earlier_program(
                (cluster, own.map_or(0, |member| member.id.0)),
                published.collect(),
            ),
            members,
            has_founding: false,
            details: None,
        }
    }

    /// Returns whether the member runs a version that does not send its list of members.
    pub fn lacks_members(&self) -> bool {
        self.has_founding && self.details.is_none()
    }

    /// Adds the list of members, which was requested separately.
    pub fn with_members(self, members: Vec<Member>) -> Profile {
        Profile { members, ..self }
    }

    /// Returns the part that earlier versions understand.
    pub fn status(&self) -> &Status {
        &self.status
    }

    /// Returns the identification for this member's requests, unless it has no data.
    pub fn caller(&self) -> Option<Caller> {
        let record = self.record();
        (!record.is_empty()).then(|| Caller {
            cluster: record.cluster,
            member: record.member,
            peer_urls: self
                .details
                .iter()
                .flat_map(|details| details.peer_urls.clone())
                .collect(),
        })
    }

    /// Returns the JSON of the status, with further fields.
    pub fn to_json(&self) -> Vec<u8> {
        let extension = Extension {
            member_list: self.members.clone(),
            details: self.details.clone(),
        };
        // Fails only for maps whose keys are neither strings nor numbers.
        let mut json = serde_json::to_vec(&self.status).unwrap_or_default();
        let more = serde_json::to_vec(&extension).unwrap_or_default();
        // Joins two objects. serde's `flatten` cannot read maps with numbers as keys.
        json.pop();
        json.push(b',');
        json.extend(more.iter().skip(1));
        json
    }

    /// Reads the JSON of a profile or of a status.
    pub fn from_json(json: &[u8]) -> Option<Profile> {
        let mut profile = Profile::of_status(serde_json::from_slice(json).ok()?);
        let extension: Extension = serde_json::from_slice(json).ok()?;
        if extension.details.is_some() {
            (profile.members, profile.details) = (extension.member_list, extension.details);
        }
        Some(profile)
    }

    pub(crate) fn record(&self) -> &Record {
        &self.status.record
    }

    pub(crate) fn origin(&self) -> Origin {
        self.details
            .as_ref()
            .map_or(Origin::Unknown, |details| details.origin)
    }

    pub(crate) fn has_served(&self) -> bool {
        self.details.as_ref().is_none_or(|details| details.has_served)
    }

    pub(crate) fn has_leader(&self) -> bool {
        self.details.as_ref().is_some_and(|details| details.has_leader)
    }

    pub(crate) fn lineage(&self) -> Option<&Lineage> {
        self.details.as_ref().map(|details| &details.lineage)
    }

    pub(crate) fn has_removed(&self, member: u64) -> bool {
        self.details
            .as_ref()
            .is_some_and(|details| details.removed.contains(&member))
    }

    pub(crate) fn promoted(&self) -> Option<&BTreeSet<u64>> {
        self.details.as_ref()?.promoted.as_ref()
    }

    pub(crate) fn former(&self) -> &[Member] {
        self.details.as_ref().map_or(&[], |details| &details.former)
    }

    pub(crate) fn process(&self) -> Option<u64> {
        Some(self.details.as_ref()?.process)
    }

    pub(crate) fn advertised(&self) -> &[String] {
        self.details.as_ref().map_or(&[], |details| &details.peer_urls)
    }

    pub(crate) fn has_moved(&self) -> bool {
        self.details.as_ref().is_some_and(|details| details.has_moved)
    }

    pub(crate) fn descent(&self) -> Option<&Descent> {
        self.details.as_ref()?.descent.as_ref()
    }

    pub(crate) fn history_id(&self) -> HistoryId {
        HistoryId::of(self.record())
    }

    /// Returns whether its data directory has begun a cluster, empty or from a snapshot.
    pub(crate) fn is_founder(&self) -> bool {
        matches!(self.origin(), Origin::Empty | Origin::Backup | Origin::Restored)
    }

    /// Returns whether it runs a version with findings and choices.
    pub(crate) fn sends_findings(&self) -> bool {
        self.descent().is_some()
    }

    pub(crate) fn finding(&self, other: &Profile) -> Option<Finding> {
        self.details.as_ref()?.findings.get(&other.process()?).copied()
    }

    /// Returns the round of the latest choice for its history and against that of `other`, or 0.
    pub(crate) fn round_against(&self, other: &Profile) -> u64 {
        self.details
            .as_ref()
            .map_or(0, |details| details.choices.round(other.history_id()))
    }

    /// Returns whether an operator has kept its history instead of that of `other`.
    pub(crate) fn is_kept_beside(&self, other: &Profile) -> bool {
        self.round_against(other) > other.round_against(self) && self.is_foreign_to(other)
    }

    /// Returns the choices of `other`, if it has the same history.
    pub(crate) fn shared_choices<'a>(&self, other: &'a Profile) -> Option<&'a Choices> {
        let details = other.details.as_ref()?;
        (self.shares_founding(other) && !self.is_foreign_to(other)).then_some(&details.choices)
    }

    /// Returns whether its founding continues the log of that of `parent`.
    pub(crate) fn was_forced_from(&self, parent: &Profile) -> bool {
        let founding = parent.record().stage.id().map(|id| id.0);
        let mut branches = self.lineage().into_iter().flat_map(|lineage| &lineage.ancestors);
        self.record().cluster == parent.record().cluster
            && parent.record().stage != Stage::New
            && !self.shares_founding(parent)
            && branches.any(|branch| branch.founding == founding)
    }

    /// Returns the other members in its list.
    pub(crate) fn peers(&self) -> impl Iterator<Item = &Member> {
        self.members
            .iter()
            .filter(|member| member.id.0 != self.record().member)
    }

    /// Returns the member in whose place `other` responds at `url`. A member that has never started has no place, because
    /// `member add` accepts any address.
    pub(crate) fn place_of(&self, url: &str, other: &Profile) -> Option<&Member> {
        let listed = self
            .peers()
            .find(|member| member.peer_urls.iter().any(|listed| listed == url))?;
        (!listed.client_urls.is_empty() || listed.id.0 == other.record().member).then_some(listed)
    }

    /// Returns whether one of its initial members belongs at these addresses, and has never started. An added one has no name.
    pub(crate) fn awaits_founder_at(&self, urls: &[String]) -> bool {
        self.peers().any(|member| {
            overlap(&member.peer_urls, urls) && member.client_urls.is_empty() && !member.name.is_empty()
        })
    }

    /// Returns whether `other` only advertises the address of one of its members, which runs there itself.
    pub(crate) fn refutes_address_of(&self, other: &Profile) -> bool {
        let is_present = |member: &Member| {
            self.details
                .as_ref()
                .is_some_and(|details| details.present.contains(&member.id.0))
        };
        self.member_at(other.advertised()).is_some_and(is_present) && self.finding(other).is_none()
    }

    /// Returns its own entry in its list of members.
    pub(crate) fn own_entry(&self) -> Option<&Member> {
        self.members
            .iter()
            .find(|member| member.id.0 == self.record().member)
    }

    /// Returns the member that it lists at one of these addresses.
    pub(crate) fn member_at(&self, urls: &[String]) -> Option<&Member> {
        self.members
            .iter()
            .find(|member| overlap(&member.peer_urls, urls))
    }

    pub(crate) fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| !member.is_learner)
    }

    /// Returns whether both have one founding ID, or both run without one.
    pub(crate) fn shares_founding(&self, other: &Profile) -> bool {
        let (own, other) = (self.record(), other.record());
        (own.cluster, own.stage) == (other.cluster, other.stage) && own.stage != Stage::New
    }

    /// Returns whether the lineages of two members prove different histories.
    #[seeded_bug(StartBug::LineageNotCompared, return false)]
    pub(crate) fn has_diverged_from(&self, other: &Profile) -> bool {
        let lineages = self.lineage().zip(other.lineage());
        lineages.is_some_and(|(own, other)| {
            state_machine::lineage::compare(own, other) == state_machine::lineage::Relation::Diverged
        })
    }

    /// Returns whether `other` has joined under an ID that this member knows with another data directory.
    #[seeded_bug(StartBug::UsedIdReused, return false)]
    pub(crate) fn knows_lost_disk_of(&self, other: &Profile) -> bool {
        let recorded = self.record().directories.get(&other.record().member);
        // Earlier versions let such members in. Those that have run since have caught up long ago.
        (other.origin() == Origin::Joined && !other.has_served())
            && self.shares_founding(other)
            && recorded.is_some_and(|directory| *directory != other.record().directory)
    }

    /// Returns whether two members must exchange no data. The opposite does not prove one history: without lineages, only
    /// Raft's own checks apply, as between members that run etcd.
    pub(crate) fn is_foreign_to(&self, other: &Profile) -> bool {
        // A member that was rolled back to an earlier program does not report its directory.
        let has_statuses = other.has_founding || self.record().stage == Stage::New;
        self.record().cluster != other.record().cluster
            || self.has_diverged_from(other)
            || self.knows_lost_disk_of(other)
            || other.knows_lost_disk_of(self)
            || (has_statuses && self.status.relation(&other.status) == founding::Relation::Foreign)
    }
}

/// Returns a voter of which only the address is known.
pub(crate) fn unnamed(id: u64, peer_urls: Vec<String>) -> Member {
    Member {
        id: MemberId(id),
        peer_urls,
        is_learner: false,
        name: String::new(),
        client_urls: Vec::new(),
    }
}

/// Returns whether two lists have a URL in common.
pub(crate) fn overlap(some: &[String], others: &[String]) -> bool {
    some.iter().any(|url| others.contains(url))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::founding::{FoundingId, Start};

    #[test]
    fn versions_with_and_without_lineages_read_each_other() {
        let record = Record::at_start(None, (1, u64::MAX), Start::Force(FoundingId(u128::MAX)), 3);
        let history = History {
            members: vec![unnamed(u64::MAX, vec!["http://a:1".to_owned()])],
            ..History::default()
        };
        let profile = Profile::of_files(record, &history, 4, &[]);
        assert_eq!(Profile::from_json(&profile.to_json()).as_ref(), Some(&profile));
        let status: Status = serde_json::from_slice(&profile.to_json()).unwrap();
        assert_eq!(status, profile.status);
        let earlier = Profile::from_json(&serde_json::to_vec(&status).unwrap()).unwrap();
        assert!(earlier.lacks_members() && !profile.is_foreign_to(&earlier));
    }
}
