//! Decides whether a member must stop because of another history, without I/O.
//!
//! A wrong stop is an outage that etcd would not have. So each of the [`RULES`] needs an authority: the member's own
//! cluster, or an act of an operator. In all other cases both sides continue, and report each other.
//!
//! A forced recovery or a promotion can be proven from its lineage. A restore can't, because the same files could be a
//! disaster recovery or a mistake next to a healthy cluster. Only the timing tells them apart (`absences`).
//!
//! A side that has served for 30 seconds since the other was restored does not stop for it. Neither does an empty
//! one-member cluster that is older than that, at an address where a working cluster still expects an initial member.

use super::absences::{Finding, SERVICE_MAX_MS};
use super::profile::{Origin, Profile, overlap};
use super::promotion;
use crate::founding::{Stage, is_outvoted};
use crate::{AuthorityBug, StartBug, YieldBug};
use state_machine::membership::Member;
use support::seeded_bugs::seeded_bug;

/// The reason why a member must stop. Each has the peer URLs of the other side.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Conflict {
    /// Its own cluster has removed it.
    Removed,
    /// Another process with its ID serves at its address.
    Copy(Vec<String>),
    /// The cluster knows its ID with another data directory.
    LostDisk(Vec<String>),
    /// Most of its voters have another history.
    Outvoted(Vec<String>),
    /// An operator has forced or restored a new cluster without it.
    Replaced(Vec<String>),
    /// It has begun a history of its own in the place of a member whose cluster kept working.
    SecondCluster(Vec<String>),
    /// An operator has kept the other history.
    Dropped(Vec<String>),
    /// An operator has promoted a standby site without it.
    Promoted(Vec<String>),
    /// An operator has promoted another replica of its site. It must start again to follow the member at this URL.
    Follows(String),
}

type Rule = fn(&Evidence<'_>) -> Option<Conflict>;

/// All reasons to stop. Each suffices by itself; the order only selects the message.
#[rustfmt::skip]
const RULES: [Rule; 8] = [
    // An operator has decided.
    dropped,     // `quorateutl split-brain keep` has named this history, and the kept one works.
    promoted,    // A replica of this cluster was promoted, and continues its log.
    // Its own cluster has decided.
    removed,     // A member with the same history has applied the removal.
    not_itself,  // The cluster knows another process or directory under this ID. Both would vote.
    outvoted,    // Most voters have another history, so this one cannot get a quorum.
    // An operator has replaced this very cluster.
    forced_out,  // One of its members was forced in that member's place.
    restored,    // Its data was restored in a member's place during its recent loss of the quorum.
    // The cluster whose place it has taken was never lost.
    displaced,   // That cluster had a quorum when this history began, and still has one.
];

/// Everything that a member knows about other processes.
struct Evidence<'a> {
    own: &'a Profile,
    /// The responses from the addresses in its own list of members.
    responses: Vec<Response<'a>>,
    /// All profiles, also those of callers, which can belong to any copy of any cluster.
    profiles: Vec<&'a Profile>,
}

struct Response<'a> {
    url: &'a String,
    /// The member that belongs at that address.
    listed: &'a Member,
    other: &'a Profile,
}

/// Judges the responses from peer URLs, and the profiles of callers.
pub(crate) fn judge(
    own: &Profile,
    responses: &[(&String, &Profile)],
    callers: &[&Profile],
) -> Option<Conflict> {
    let counts = |other: &Profile| !own.is_kept_beside(other);
    let listed = responses.iter().filter_map(|&(url, other)| {
        let listed = own.member_at(std::slice::from_ref(url))?;
        counts(other).then_some(Response { url, listed, other })
    });
    let all = responses.iter().map(|(_, other)| other).chain(callers);
    let evidence = Evidence {
        own,
        responses: listed.collect(),
        profiles: all.copied().filter(|other| counts(other)).collect(),
    };
    RULES.iter().find_map(|rule| rule(&evidence))
}

#[seeded_bug(AuthorityBug::ChoiceIgnored, return None)]
fn dropped(evidence: &Evidence<'_>) -> Option<Conflict> {
    let kept = evidence
        .profiles
        .iter()
        // Otherwise neither side would serve.
        .find(|other| other.is_kept_beside(evidence.own) && other.has_leader())?;
    Some(Conflict::Dropped(evidence.urls_of(kept)))
}

fn promoted(evidence: &Evidence<'_>) -> Option<Conflict> {
    let own = evidence.own;
    let mut in_place = evidence
        .peers()
        .filter(|peer| own.place_of(peer.url, peer.other).is_some());
    in_place.find_map(|peer| promotion::judge(own, peer.url, peer.other))
}

fn removed(evidence: &Evidence<'_>) -> Option<Conflict> {
    let own = evidence.own;
    let mut same = evidence.peers().filter(|peer| !own.is_foreign_to(peer.other));
    same.any(|peer| peer.other.has_removed(own.record().member))
        .then_some(Conflict::Removed)
}

fn not_itself(evidence: &Evidence<'_>) -> Option<Conflict> {
    let (own, id) = (evidence.own, evidence.own.record().member);
    // A cluster of one may be copied, because the two never meet.
    let originals = evidence
        .responses
        .iter()
        .filter(|Response { listed, other, .. }| {
            (own.members.len() > 1 && listed.id.0 == id && other.process() != own.process())
                && (other.history_id(), other.record().member) == (own.history_id(), id)
        });
    let knowing = evidence.peers().filter(|peer| peer.other.knows_lost_disk_of(own));
    urls(originals)
        .map(Conflict::Copy)
        .or(urls(knowing).map(Conflict::LostDisk))
}

fn outvoted(evidence: &Evidence<'_>) -> Option<Conflict> {
    let own = evidence.own;
    let refusing = urls(evidence.peers().filter(|Response { listed, other, .. }| {
        // The replicas of a promoted site change their history one after the other.
        let is_promotion = promotion::was_promoted_from(own, other) || promotion::awaits(other, own);
        (!listed.is_learner && !is_promotion && own.is_foreign_to(other))
            && (other.record().cluster == own.record().cluster && other.record().stage != Stage::New)
    }))?;
    let voters = own.voters().filter(|voter| overlap(&voter.peer_urls, &refusing));
    is_left_alone(own, voters.count()).then_some(Conflict::Outvoted(refusing))
}

/// Returns whether a member lacks a quorum for good. With a leader, its voters have only moved to other addresses.
#[seeded_bug(crate::founding::FoundingBug::MinorityStops, return refusing > 0)]
fn is_left_alone(own: &Profile, refusing: usize) -> bool {
    !own.has_leader() && is_outvoted(refusing, own.voters().count())
}

#[seeded_bug(StartBug::ForcedOutMembersContinue, return None)]
fn forced_out(evidence: &Evidence<'_>) -> Option<Conflict> {
    let own = evidence.own;
    let forced = evidence.successors().filter(|Response { listed, other, .. }| {
        let is_in_place = (other.record().member == listed.id.0 && !other.has_moved())
            || other
                .descent()
                .is_some_and(|descent| descent.replaced.contains(&own.record().stage));
        is_in_place && other.promoted().is_none() && other.was_forced_from(own)
    });
    urls(forced).map(Conflict::Replaced)
}

#[seeded_bug(AuthorityBug::RestoreReplacesNothing, return None)]
fn restored(evidence: &Evidence<'_>) -> Option<Conflict> {
    let own = evidence.own;
    let restores = evidence.successors().filter(|Response { listed, other, .. }| {
        has_data_of(other, own, listed)
            && (!other.has_moved() && overlap(other.advertised(), &listed.peer_urls))
            && own.finding(other) == Some(Finding::NoQuorum)
            && evidence.witnesses(other, Finding::KeptWorking).next().is_none()
    });
    let restores: Vec<&Response<'_>> = restores.collect();
    // One member knows only that it was not in a quorum itself. The other voters may have been one.
    let was_out = |voter: &Member| {
        restores.iter().any(|restore| {
            let mut witnesses = evidence.witnesses(restore.other, Finding::NoQuorum);
            restore.listed.id == voter.id || witnesses.any(|witness| witness.record().member == voter.id.0)
        })
    };
    let had_no_quorum = own.voters().filter(|voter| !was_out(voter)).count() <= own.voters().count() / 2;
    urls(restores.into_iter())
        .filter(|_| had_no_quorum)
        .map(Conflict::Replaced)
}

/// Returns whether `other` was restored from a snapshot of this cluster, or from the one that this cluster began with.
fn has_data_of(other: &Profile, own: &Profile, listed: &Member) -> bool {
    let is_own = |id: &u64| {
        own.members.iter().any(|member| member.id.0 == *id)
            || own.record().directories.contains_key(id)
            || own
                .descent()
                .is_some_and(|descent| descent.restored_from.contains(id))
    };
    let has_source = match other.descent().map(|descent| &descent.restored_from) {
        Some(members) if !members.is_empty() => members.iter().any(is_own),
        // etcdutl discards the members of the snapshot, which leaves only the name.
        _ => other.own_entry().is_some_and(|entry| entry.name == listed.name),
    };
    has_source && matches!(other.origin(), Origin::Restored | Origin::Backup) && !own.shares_founding(other)
}

#[seeded_bug(StartBug::UsurperContinues, return None)]
#[seeded_bug(YieldBug::GrownClusterYields, own.members.len() == 1 => other.members.len() == 1)]
#[seeded_bug(YieldBug::GrownClusterYields, has_place && kept_working => _ || own.shares_founding(other))]
fn displaced(evidence: &Evidence<'_>) -> Option<Conflict> {
    let own = evidence.own;
    let quorum = evidence.profiles.iter().find(|other| {
        let is_newcomer = match own.shares_founding(other) {
            // Its disk was rolled back to a time before the others had joined.
            true => own.members.len() == 1 && !own.has_removed(other.record().member),
            false => own.is_founder() && own.record().stage != Stage::New && !other.was_forced_from(own),
        };
        let has_place = other
            .peers()
            .any(|member| overlap(&member.peer_urls, own.advertised()) && !member.client_urls.is_empty());
        let kept_working = match other.sends_findings() {
            true => other.finding(own) == Some(Finding::KeptWorking),
            false => other.has_leader() && !own.has_served(),
        };
        is_newcomer
            && ((has_place && kept_working) || has_missed_founding(own, other))
            && !own.has_moved()
            && own.is_foreign_to(other)
    })?;
    Some(Conflict::SecondCluster(evidence.urls_of(quorum)))
}

/// Returns whether a member has just begun empty and alone, at an address where a working cluster awaits an initial member.
#[seeded_bug(
    YieldBug::AddedAddressYields,
    other.awaits_founder_at(..) => other.member_at(own.advertised()).is_some_and(|it| it.client_urls.is_empty())
)]
fn has_missed_founding(own: &Profile, other: &Profile) -> bool {
    let age_ms = own.details.as_ref().and_then(|details| details.age_ms);
    let is_new = !own.has_served() || age_ms.is_some_and(|age| age < SERVICE_MAX_MS);
    (is_new && own.origin() == Origin::Empty && own.members.len() == 1)
        && (other.has_leader() && other.awaits_founder_at(own.advertised()))
}

impl<'a> Evidence<'a> {
    fn peers(&self) -> impl Iterator<Item = &Response<'a>> {
        self.responses
            .iter()
            .filter(|response| response.listed.id.0 != self.own.record().member)
    }

    /// Returns this member and the others with its history.
    fn own_side(&self) -> impl Iterator<Item = &'a Profile> {
        let others = self
            .profiles
            .iter()
            .filter(|other| !self.own.is_foreign_to(other));
        others.copied().chain([self.own])
    }

    /// Returns those of them that report this finding about a process.
    fn witnesses(&self, other: &Profile, finding: Finding) -> impl Iterator<Item = &'a Profile> {
        self.own_side()
            .filter(move |witness| witness.finding(other) == Some(finding))
    }

    /// Returns the other histories that serve in the place of a member, and may have begun there.
    fn successors(&self) -> impl Iterator<Item = &Response<'a>> {
        self.peers().filter(|Response { url, listed, other }| {
            (other.has_leader() && other.has_served() && self.own.is_foreign_to(other))
                && self.own.place_of(url, other).is_some()
                && !self.own_side().any(|member| {
                    // After a restore, the members can have the IDs of those that were removed.
                    member.has_removed(listed.id.0)
                        || (member.has_removed(other.record().member) && other.was_forced_from(member))
                })
                && self.witnesses(other, Finding::Elsewhere).next().is_none()
        })
    }

    /// Returns the peer URLs of another cluster at which no member of this one serves.
    fn urls_of(&self, other: &Profile) -> Vec<String> {
        let further = other.peers().filter(|member| {
            self.own.member_at(&member.peer_urls).is_none()
                && !overlap(&member.peer_urls, self.own.advertised())
        });
        other
            .advertised()
            .iter()
            .chain(further.flat_map(|member| &member.peer_urls))
            .cloned()
            .collect()
    }
}

/// Returns the URLs of some responses, if there are any.
fn urls<'a>(responses: impl Iterator<Item = &'a Response<'a>>) -> Option<Vec<String>> {
    let urls: Vec<String> = responses.map(|response| response.url.clone()).collect();
    (!urls.is_empty()).then_some(urls)
}

/// Returns whether this member must not be forced to a new cluster, because `other` was forced from the same one.
pub(crate) fn refuses_force(own: &Profile, url: &str, other: &Profile) -> bool {
    (other.was_forced_from(own) && other.has_leader() && !own.is_kept_beside(other))
        && own.place_of(url, other).is_some()
}

impl Conflict {
    /// Returns the URLs to record, if the member could serve again without an answer from them.
    #[seeded_bug(StartBug::YieldForgotten, return None)]
    pub(crate) fn lasting_urls(&self, own: &Profile) -> Option<&[String]> {
        match self {
            _ if own.record().is_empty() => None,
            Conflict::Replaced(urls)
            | Conflict::SecondCluster(urls)
            | Conflict::Dropped(urls)
            | Conflict::Promoted(urls) => Some(urls),
            Conflict::Follows(_) => None,
            Conflict::Removed | Conflict::Copy(_) | Conflict::LostDisk(_) | Conflict::Outvoted(_) => None,
        }
    }
}
