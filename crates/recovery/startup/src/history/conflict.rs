//! Decides whether a member must stop because of another history, without I/O.
//!
//! Two histories conflict if one serves at an address that the other lists for a member, because clients then reach both.
//! An operator's explicit choice wins: a restored snapshot, or `--force-new-cluster`. A cluster that a member has founded
//! by itself loses, because that member only did so for lack of an answer.
//!
//! A response comes from an address of this member's own list. A call can come from any copy of any cluster, so it stops
//! only the member whose address the caller claims.

use super::profile::{Origin, Profile, overlap};
use super::promotion::{self, was_promoted_from};
use crate::StartBug;
use crate::files::Layout;
use crate::founding::{Stage, is_outvoted};
use membership::Member;
use seeded_bugs::seeded_bug;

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
    /// It has begun a history of its own at the address of another cluster's member.
    Usurper(Vec<String>),
    /// An operator has promoted a standby site without it.
    Promoted(Vec<String>),
    /// An operator has promoted another replica of its site. It must start again to follow the member at this URL.
    Follows(String),
}

/// Judges the responses from the peer URLs of present and former members, and the profiles of callers.
pub(crate) fn judge(
    own: &Profile,
    responses: &[(&String, &Profile)],
    callers: &[&Profile],
) -> Option<Conflict> {
    // Between a promoted history and its predecessor, the number of members decides nothing.
    let is_unrelated =
        |(_, other): &(&String, &Profile)| !was_promoted_from(own, other) && !was_promoted_from(other, own);
    let unrelated: Vec<_> = responses.iter().copied().filter(is_unrelated).collect();
    let promoted = responses
        .iter()
        .find_map(|(url, other)| promotion::judge(own, url, other));
    promoted.or_else(|| judge_unrelated(own, &unrelated, callers))
}

fn judge_unrelated(
    own: &Profile,
    responses: &[(&String, &Profile)],
    callers: &[&Profile],
) -> Option<Conflict> {
    let urls = |test: &dyn Fn(&String, &Profile) -> bool| -> Option<Vec<String>> {
        let found = responses.iter().filter(|(url, other)| test(url, other));
        Some(found.map(|(url, _)| (*url).clone()).collect()).filter(|urls: &Vec<String>| !urls.is_empty())
    };
    let id = own.record().member;
    let listed = |url: &String| own.member_at(std::slice::from_ref(url));
    let is_peer = |url: &String| listed(url).is_some_and(|member| member.id.0 != id);
    if urls(&|url, other| is_peer(url) && other.has_removed(id) && !own.is_foreign_to(other)).is_some() {
        return Some(Conflict::Removed);
    }
    let is_former = |url: &String| own.former().iter().any(|member| member.peer_urls.contains(url));
    let replaces_own = |url: &String, other: &Profile| match listed(url) {
        Some(member) => member.id.0 != id && replaces(own, member, other),
        None => is_former(url) && is_stronger_sibling(own, other),
    };
    let usurped = || callers.iter().find(|caller| has_usurped(own, caller));
    let refusing = urls(&|url, other| {
        is_peer(url)
            && listed(url).is_some_and(|member| !member.is_learner)
            && other.record().cluster == own.record().cluster
            && other.record().stage != Stage::New
            && own.is_foreign_to(other)
    });
    let outvoted = refusing.filter(|urls| {
        let refusing = own.voters().filter(|voter| overlap(&voter.peer_urls, urls));
        is_outvoted(refusing.count(), own.voters().count())
    });
    (urls(&|url, other| listed(url).is_some_and(|it| it.id.0 == id) && is_twin(own, other))
        .map(Conflict::Copy))
    .or_else(|| urls(&|url, other| is_peer(url) && other.knows_lost_disk_of(own)).map(Conflict::LostDisk))
    .or_else(|| outvoted.map(Conflict::Outvoted))
    .or_else(|| {
        urls(&|url, other| replaces_own(url, other) && !other.has_removed(id) && holds_majority(other, own))
            .map(Conflict::Outvoted)
    })
    .or_else(|| urls(&replaces_own).map(Conflict::Replaced))
    .or_else(|| {
        let caller = usurped()?;
        // In a restore of one machine after the other, the next ones must be able to join this one.
        Some(match holds_majority(own, caller) {
            true => Conflict::Outvoted(other_urls(caller, own)),
            false => Conflict::Usurper(other_urls(caller, own)),
        })
    })
}

/// Returns whether the cluster of `holder` has the addresses of most voters of `other`.
fn holds_majority(holder: &Profile, other: &Profile) -> bool {
    let taken = other
        .voters()
        .filter(|it| holder.member_at(&it.peer_urls).is_some());
    is_outvoted(taken.count(), other.voters().count())
}

/// Returns whether `other` is a second process of this member. A cluster of one may be copied, because the two never meet.
fn is_twin(own: &Profile, other: &Profile) -> bool {
    let ids = |profile: &Profile| {
        (
            profile.record().cluster,
            profile.record().member,
            profile.record().stage,
        )
    };
    let process = |profile: &Profile| profile.details.as_ref().map(|it| it.process);
    own.members.len() > 1 && ids(own) == ids(other) && process(own) != process(other)
}

/// Returns whether a cluster that an operator has chosen serves in place of the member `listed`.
#[seeded_bug(StartBug::ForcedOutMembersContinue, return false)]
fn replaces(own: &Profile, listed: &Member, other: &Profile) -> bool {
    let (own_record, record) = (own.record(), other.record());
    let is_same_cluster = record.cluster == own_record.cluster;
    let has_removed_own = is_same_cluster && other.has_removed(own_record.member);
    // The name keeps an unrelated cluster that has only inherited the address from stopping this one.
    let is_same_machine = other.own_entry().is_some_and(|it| {
        overlap(&it.peer_urls, &listed.peer_urls) && (it.name == listed.name || it.id == listed.id)
    });
    let is_chosen =
        matches!(other.origin(), Origin::Restored | Origin::Forced) && !own.shares_founding(other);
    (other.has_leader() && other.has_served() && own.is_foreign_to(other))
        && (has_removed_own || (is_chosen && is_same_machine))
}

/// Returns whether both were forced from one cluster, and `other` has more voters, more replicas, or more of that cluster's log.
#[seeded_bug(StartBug::SiblingsContinue, return false)]
fn is_stronger_sibling(own: &Profile, other: &Profile) -> bool {
    let Some((one, two)) = own.lineage().zip(other.lineage()) else {
        return false;
    };
    let descends =
        |child: &lineage::Lineage, founding| child.ancestors.iter().any(|it| it.founding == founding);
    let rank = |profile: &Profile, lineage: &lineage::Lineage| {
        let branched = lineage.ancestors.last().map(|branch| branch.index);
        let replicas = profile.promoted().map_or(0, |kept| kept.len());
        (profile.voters().count(), replicas, branched, lineage.founding)
    };
    (own.record().cluster == other.record().cluster && !own.shares_founding(other))
        && one.ancestors.iter().any(|it| descends(two, it.founding))
        && !descends(one, two.founding)
        && other.has_leader()
        && rank(other, two) > rank(own, one)
}

/// Returns whether this member must not be forced to a new cluster, because `other` was forced from the same one.
#[seeded_bug(StartBug::SiblingsContinue, return false)]
pub(crate) fn refuses_force(own: &Profile, other: &Profile) -> bool {
    was_forced_from(other, own) && other.has_leader()
}

pub(super) fn was_forced_from(child: &Profile, parent: &Profile) -> bool {
    let founding = parent.record().stage.id().map(|id| id.0);
    let mut branches = child.lineage().into_iter().flat_map(|it| &it.ancestors);
    child.record().cluster == parent.record().cluster
        && !child.shares_founding(parent)
        && branches.any(|branch| branch.founding == founding)
}

/// Returns whether this member has begun its history at an address that `caller` has a better claim to.
#[seeded_bug(StartBug::UsurperContinues, return false)]
fn has_usurped(own: &Profile, caller: &Profile) -> bool {
    let Some(entry) = own.own_entry() else {
        return false;
    };
    // A member that was started before `member add` has founded a cluster of one. A wrong URL in that command must not
    // stop a larger cluster, or data that an operator has chosen.
    let is_early = own.members.len() == 1
        && matches!(own.origin(), Origin::Empty | Origin::Backup)
        && caller.has_leader();
    let is_claimed = caller.member_at(&entry.peer_urls).is_some_and(|it| {
        // Earlier versions send neither names nor client URLs.
        let has_own_id = (caller.record().cluster, it.id) == (own.record().cluster, entry.id);
        match !it.client_urls.is_empty() || caller.status.members.get(&it.id.0) == Some(&true) {
            true => has_own_id || it.name == entry.name || overlap(&it.client_urls, &entry.client_urls),
            false => is_early,
        }
    });
    // Otherwise the caller is outvoted, and stops itself.
    let is_viable = !holds_majority(own, caller);
    let is_removed =
        caller.record().cluster == own.record().cluster && own.has_removed(caller.record().member);
    let yields = match own.origin() {
        // Its disk was rolled back to a time before the others had joined.
        _ if own.shares_founding(caller) => is_viable && own.has_diverged_from(caller),
        Origin::Empty | Origin::Backup => is_viable || is_early || (!own.has_served() && caller.has_leader()),
        Origin::Restored => !own.has_served() && caller.has_leader(),
        Origin::Forced | Origin::Joined | Origin::Admitted | Origin::Unknown => false,
    };
    // A copy of this member was forced on another machine, and still has this address in its list.
    let is_descendant = was_forced_from(caller, own);
    is_claimed && yields && !is_removed && !is_descendant && own.is_foreign_to(caller)
}

/// Returns the peer URLs of the caller's cluster at which no member of this one serves.
fn other_urls(caller: &Profile, own: &Profile) -> Vec<String> {
    let members = caller.members.iter();
    let others =
        members.filter(|it| it.id.0 == caller.record().member || own.member_at(&it.peer_urls).is_none());
    others.flat_map(|member| member.peer_urls.clone()).collect()
}

impl Conflict {
    /// Returns the URLs to record, if the member could serve again without an answer from them.
    #[seeded_bug(StartBug::YieldForgotten, return None)]
    pub fn lasting_urls(&self, own: &Profile) -> Option<&[String]> {
        match self {
            _ if own.record().is_empty() => None,
            Conflict::Replaced(urls) | Conflict::Usurper(urls) | Conflict::Promoted(urls) => Some(urls),
            Conflict::Follows(_) => None,
            Conflict::Removed | Conflict::Copy(_) | Conflict::LostDisk(_) | Conflict::Outvoted(_) => None,
        }
    }

    /// Returns the message for the operator.
    pub fn explain(&self, own: &Profile, layout: &Layout) -> String {
        let (member, dir) = (
            own.record().member,
            layout.member.parent().unwrap_or(&layout.member),
        );
        let dir = dir.display();
        let to_keep = match self.lasting_urls(own) {
            Some(_) => format!(
                "stop those members, delete {} here and wherever it exists, and start again",
                layout.superseded().display()
            ),
            None => "stop those members, and start again".to_owned(),
        };
        let choice = format!(
            "Its data is unchanged. To keep this data, {to_keep}. To keep theirs, move this directory away, and \
             add the member to their cluster with an empty one"
        );
        match self {
            Conflict::Removed => "the member has been permanently removed from the cluster".to_owned(),
            Conflict::Follows(url) => format!("the replica at {url} was promoted"),
            Conflict::Promoted(urls) => format!(
                "the standby site at {} was promoted, and continues without the data directory {dir}. Its data is \
                 unchanged, and may have writes that the standby lacks. To make this member a standby, move the directory \
                 away, and start it with --replica and the new site in --initial-cluster. To go back to this data instead, \
                 delete promoted-{} in the backup's destination if it exists, {to_keep}",
                urls.join(", "),
                own.record().stage
            ),
            Conflict::Copy(urls) => format!(
                "the data directory {dir} is a copy of member {member:x}, which is running at {}; two processes must \
                 not share a member ID. Stop one of them, or start this one with --force-new-cluster to use the copy alone",
                urls.join(", ")
            ),
            Conflict::LostDisk(urls) | Conflict::Outvoted(urls)
                if own.record().is_empty() || matches!(self, Conflict::LostDisk(_)) =>
            {
                format!(
                    "member {member:x} has already been bootstrapped in the cluster at {}: its data directory {dir} is \
                     lost or wrong; mount the right one, or empty it, remove the member from the cluster and add it again",
                    urls.join(", ")
                )
            }
            Conflict::LostDisk(urls) | Conflict::Outvoted(urls) => format!(
                "the data directory {dir} belongs to another founding of this cluster than the members at {}, or has \
                 other writes: they were started empty, restored, rolled back or forced to a new cluster, or this \
                 directory was. Its data is unchanged. If it is the right data, stop those members and start them on \
                 their previous directories, or start this one with --force-new-cluster. Otherwise move this directory \
                 away, remove the member from the cluster and add it again",
                urls.join(", ")
            ),
            Conflict::Replaced(urls) => format!(
                "the member has been permanently removed from the cluster: the cluster at {} was forced or restored \
                 without the data directory {dir}. {choice}",
                urls.join(", ")
            ),
            Conflict::Usurper(urls) => format!(
                "the data directory {dir} has a history of its own, but the cluster at {} has other data and lists this \
                 address as its member. {choice}",
                urls.join(", ")
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::founding::{FoundingId, Record, Start, Status};
    use crate::history::{History, unnamed};

    /// The simulator does not run earlier versions.
    #[test]
    fn an_empty_cluster_yields_to_a_version_that_sends_only_a_status() {
        let url = |id: u64| vec![format!("http://{id}:1")];
        let record = |member, founding| {
            Record::at_start(None, (9, member), Start::Force(FoundingId(founding)), member)
        };
        let history = History {
            origin: Origin::Empty,
            has_served: true,
            members: vec![Member {
                name: "a".to_owned(),
                ..unnamed(1, url(1))
            }],
            ..History::default()
        };
        let own = Profile::of_files(record(1, 7), &history, 0, &url(1));
        let mut status = Status::of_record(record(2, 8));
        status.record.voters = (1..=3).map(|id| (id, url(id))).collect();
        assert_eq!(
            judge(&own, &[], &[&Profile::of_status(status.clone())]),
            None,
            "not started there"
        );
        status.members.insert(1, true);
        let expected = Conflict::Usurper([url(2), url(3)].concat());
        assert_eq!(judge(&own, &[], &[&Profile::of_status(status)]), Some(expected));
    }
}
