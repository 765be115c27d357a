//! The start of a member without data beside a running cluster. It never takes an ID that may have been in use, because the
//! other members rely on the votes and the entries that it has forgotten.

use super::{Empty, Entry, Facts, HELD_BACK, Step, replica};
use crate::Refusal;
use crate::data_dir::NewMember;
use crate::divergence::{Origin, Profile, overlap, token_digest};
use crate::founding::{Candidate, EMPTY_REVISION, Seeds, Stage};
use crate::{Initial, Settings, StartBug};
use model::{ClusterId, MemberId};
use state_machine::membership::{Cluster, Member};
use std::collections::BTreeMap;
use support::seeded_bugs::seeded_bug;

/// A member that has responded.
#[derive(Clone, Copy)]
struct Responder<'a> {
    url: &'a String,
    profile: &'a Profile,
}

/// The members of one cluster that have responded.
struct Responders<'a> {
    /// Never empty. The most current one is the first.
    all: Vec<Responder<'a>>,
}

#[seeded_bug(StartBug::UsedIdReused, is_unused(member.id) => true)]
pub(super) fn decide(
    settings: &Settings,
    facts: &Facts,
    empty: &Empty,
    initial: &Initial,
    own: &[String],
) -> Step {
    let clusters = group(facts);
    if let Some((own, leader)) = &facts.admitted {
        let mut all = clusters.iter().flat_map(|cluster| &cluster.all);
        return match all.find(|responder| responder.url == leader) {
            Some(responder) => join(*own, Origin::Admitted, *responder),
            None => Step::Wait(format!("the leader at {leader} does not respond")),
        };
    }
    let cluster = match choose(settings, initial, empty, own, &clusters) {
        Ok(cluster) => cluster,
        Err(_) if settings.is_existing && facts.aliases.is_none() && settings.target_voters.is_none() => {
            return Step::Resolve(Box::new(clusters[0].newest().profile.clone()));
        }
        Err(step) => return *step,
    };
    let listed = cluster
        .all
        .iter()
        .filter_map(|responder| Some((responder.profile.member_at(own)?, *responder)));
    let listed: Vec<(&Member, Responder<'_>)> = listed.collect();
    let is_resumed = |id: MemberId| empty.joined.as_ref().is_some_and(|record| record.member == id.0);
    let is_unused = |id: MemberId| {
        cluster
            .profiles()
            .all(|other| !other.has_removed(id.0) && (is_resumed(id) || !has_met(other, id)))
    };
    let unused = listed.iter().find(|(member, _)| is_unused(member.id));
    if settings.is_replica {
        let Responder { url, profile } = cluster.newest();
        let step = match (unused, listed.first()) {
            (Some((member, responder)), _) if member.is_learner => {
                replica::check_limit(settings, Some(member), responder.profile)
            }
            (None, Some((member, _))) if member.is_learner => {
                Some(replica::add(settings, Some(member), url, profile))
            }
            (None, Some((voter, _))) => replica::check_address(settings, voter),
            // The operator may have added it under another spelling of its address.
            (_, None) if settings.is_existing && facts.aliases.is_none() => {
                Some(Step::Resolve(Box::new(profile.clone())))
            }
            (_, None) => Some(replica::add(settings, None, url, profile)),
            _ => None,
        };
        if let Some(step) = step {
            return step;
        }
    }
    // A learner of etcd or an earlier version keeps naming a leader that is gone.
    let is_led =
        |other: &Profile| other.has_leader() && other.own_entry().is_none_or(|entry| !entry.is_learner);
    let has_no_quorum = cluster
        .profiles()
        .all(|other| other.details.is_some() && !is_led(other));
    let refuse = |reason: String| refuse_used_id(settings, initial, cluster.newest().profile, reason);
    let refusal = match (unused, listed.first()) {
        (Some((member, responder)), _) => match cluster.missing_witnesses(member.id, responder.profile) {
            Some(silent) if !is_resumed(member.id) && settings.unused_member_id != Some(member.id) => {
                Step::Wait(unconfirmed(member.id, &silent))
            }
            _ => return enter(settings, initial, member.id, *responder),
        },
        (None, Some((member, _))) if has_no_quorum => refuse(format!(
            "member {} has already been bootstrapped: its data directory is lost or wrong. Mount the right one, or start the \
             other members and replace this one with `quoratectl member remove` and `member add`. If they are lost for \
             good, continue from a member with data with --force-new-cluster",
            member.id
        )),
        (None, Some((member, _))) => refuse(format!(
            "member {id} has already been bootstrapped: its data directory is lost or wrong. Mount the right one, or \
             replace the member: run `quoratectl member remove {id}` and `quoratectl member add {} --learner \
             --peer-urls {}`, start it again, and promote it",
            settings.name,
            settings.peer_urls.join(","),
            id = member.id,
        )),
        (None, None) => not_listed(settings, &clusters),
    };
    match settings.target_voters {
        Some(_) if has_no_quorum => Step::Wait(format!(
            "no leader that runs Quorate is reachable, and {HELD_BACK}"
        )),
        Some(_) => Step::Admit(cluster.urls().cloned().collect()),
        None => refusal,
    }
}

fn unconfirmed(id: MemberId, silent: &str) -> String {
    format!(
        "cannot confirm that member {id} has never started, because {silent} does not respond; start it. If you are sure \
         that no process has run with this ID, start this member with --unsafe-unused-member-id={id}; if one has, \
         acknowledged writes can be lost"
    )
}

/// Ends a member whose ID was used. If its flags describe another cluster, the operator may be replacing the running one
/// machine by machine, so it waits.
fn refuse_used_id(settings: &Settings, initial: &Initial, running: &Profile, reason: String) -> Step {
    // A restore changes the ID of a cluster, but not the token in the settings of its members.
    let token = running.details.as_ref().and_then(|details| details.token);
    let may_found = !settings.is_existing && token != Some(token_digest(&settings.token));
    match &initial.founders {
        Ok((cluster, _)) if may_found && cluster.id().0 != running.record().cluster => Step::Wait(format!(
            "{reason}. Before you remove it, stop it and correct its flags: they describe another cluster. \
             To bootstrap a new cluster at this address instead, stop the members of that one"
        )),
        _ => Step::Stop(Refusal::UsedId, reason),
    }
}

/// Returns whether a member knows that another one has run with this ID.
pub(super) fn has_met(other: &Profile, id: MemberId) -> bool {
    let mut listed = other.members.iter().filter(|member| member.id == id);
    listed.any(|member| !member.client_urls.is_empty()) || other.record().directories.contains_key(&id.0)
}

fn group(facts: &Facts) -> Vec<Responders<'_>> {
    let mut clusters = BTreeMap::<_, Vec<Responder<'_>>>::new();
    let settled = || {
        facts
            .running()
            .filter(|(_, other)| other.record().stage != Stage::New)
    };
    for (url, other) in settled() {
        let record = other.record();
        // A member that runs an earlier program, or is about to get the ID, belongs to the founding of the others.
        let same = settled().filter(|(_, peer)| peer.record().cluster == record.cluster);
        let founding = record
            .stage
            .id()
            .or_else(|| same.filter_map(|(_, peer)| peer.record().stage.id()).next());
        clusters
            .entry((record.cluster, founding))
            .or_default()
            .push(Responder { url, profile: other });
    }
    let sorted = clusters.into_values().map(|mut all| {
        all.sort_by_key(|Responder { profile, .. }| {
            let head = profile.lineage().map(|lineage| lineage.head);
            std::cmp::Reverse((profile.has_leader(), profile.record().stage.id().is_some(), head))
        });
        Responders { all }
    });
    sorted.collect()
}

/// Returns the cluster that this member belongs to.
fn choose<'a, 'b>(
    settings: &Settings,
    initial: &Initial,
    empty: &Empty,
    own: &[String],
    clusters: &'b [Responders<'a>],
) -> Result<&'b Responders<'a>, Box<Step>> {
    let is_seeded = |cluster: &Responders<'_>| !cluster.seeded_urls(initial).is_empty();
    let entry = |cluster: &Responders<'a>| cluster.profiles().find_map(|other| other.member_at(own));
    let has_listed = |Responder { url, profile }: &Responder<'_>| {
        let is_own = |member: &Member| {
            overlap(&member.peer_urls, own) && (member.name == settings.name || member.name.is_empty())
        };
        empty.hints.contains(*url) || profile.former().iter().any(is_own)
    };
    let is_meant = |cluster: &&Responders<'a>| match settings.joins_by_itself() {
        false => entry(cluster).is_some(),
        true if clusters.iter().any(is_seeded) && !is_seeded(cluster) => false,
        // Any cluster would take this member, so one wrong URL or one inherited address must not suffice.
        true => {
            entry(cluster).is_some_and(|member| member.name == settings.name || member.name.is_empty())
                || cluster.all.iter().any(has_listed)
                || (is_seeded(cluster) && cluster.is_confirmed(settings, initial))
                || (clusters.len() == 1 && is_restored_alone(settings, initial, cluster.newest().profile))
        }
    };
    let rank = |cluster: &Responders<'a>| {
        let is_awaited = entry(cluster).is_some_and(|member| member.client_urls.is_empty());
        (
            is_seeded(cluster),
            cluster.newest().profile.has_leader(),
            is_awaited,
        )
    };
    let best = clusters.iter().filter(is_meant).map(rank).max();
    let mut meant = clusters
        .iter()
        .filter(is_meant)
        .filter(|cluster| Some(rank(cluster)) == best);
    match (meant.next(), meant.next()) {
        (Some(cluster), None) => Ok(cluster),
        (Some(one), Some(other)) => Err(Box::new(Step::Wait(format!(
            "the members at {} and {} have diverged, and both could be meant; stop one of them",
            one.newest().url,
            other.newest().url
        )))),
        (None, _) => Err(Box::new(not_listed(settings, clusters))),
    }
}

/// Returns whether a member of the settings was restored as the only voter. Its cluster has no second member to confirm it,
/// so its name, its address and its token must all match.
fn is_restored_alone(settings: &Settings, initial: &Initial, other: &Profile) -> bool {
    let is_listed = |entry: &Member| {
        let mut listed = initial.members.members.iter();
        listed.any(|(name, urls)| {
            (initial.is_from_dns || *name == entry.name) && overlap(urls, &entry.peer_urls)
        })
    };
    let token = other.details.as_ref().and_then(|details| details.token);
    settings.target_voters.is_some()
        && other.origin() == Origin::Restored
        && other.voters().count() == 1
        && other.own_entry().is_some_and(is_listed)
        && token == Some(token_digest(&settings.token))
}

fn not_listed(settings: &Settings, clusters: &[Responders<'_>]) -> Step {
    let urls: Vec<&str> = clusters
        .iter()
        .map(|cluster| cluster.newest().url.as_str())
        .collect();
    let (urls, name, own) = (urls.join(", "), &settings.name, settings.peer_urls.join(","));
    let add = format!("add it with `quoratectl member add {name} --learner --peer-urls {own}`");
    match (settings.joins_by_itself(), settings.is_existing) {
        (true, _) => Step::Wait(format!(
            "the initial members do not match the cluster at {urls}; correct the URL, or list two of its current members \
             with their names"
        )),
        (false, true) => Step::Stop(
            Refusal::NotListed,
            format!(
                "error validating peerURLs of the cluster at {urls}: member count is unequal or a member is unmatched, because \
             the running cluster does not contain this member; {add}"
            ),
        ),
        (false, false) => Step::Wait(format!(
            "the cluster at {urls} has data, and does not list this member; {add}. To bootstrap a new cluster, correct the \
             URL or stop that cluster, and restart this member. A separate cluster needs its own --initial-cluster-token"
        )),
    }
}

/// Returns the start of a member under an unused ID.
fn enter(settings: &Settings, initial: &Initial, id: MemberId, responder: Responder<'_>) -> Step {
    let record = responder.profile.record();
    match &initial.founders {
        // A late founder writes the first entries of the log itself, as all founders do.
        Ok((cluster, own))
            if (cluster.id().0, *own) == (record.cluster, id)
                && record.revision <= EMPTY_REVISION
                && !settings.is_existing =>
        {
            let (cluster, own) = (cluster.clone(), *own);
            Step::Run(Entry::Found(NewMember { cluster, own }))
        }
        _ => join(id, Origin::Joined, responder),
    }
}

fn join(own: MemberId, origin: Origin, responder: Responder<'_>) -> Step {
    let (url, running) = (responder.url.clone(), Box::new(responder.profile.clone()));
    Step::Run(Entry::Join {
        own,
        origin,
        url,
        running,
    })
}

impl<'a> Responders<'a> {
    fn newest(&self) -> Responder<'a> {
        self.all[0]
    }

    fn urls(&self) -> impl Iterator<Item = &'a String> {
        self.all.iter().map(|responder| responder.url)
    }

    fn profiles(&self) -> impl Iterator<Item = &'a Profile> {
        self.all.iter().map(|responder| responder.profile)
    }

    /// Returns the URLs of the settings at which this cluster has responded.
    fn seeded_urls(&self, initial: &Initial) -> Vec<String> {
        let is_seed = |url: &&String| initial.members.members.values().any(|urls| urls.contains(url));
        self.urls().filter(is_seed).cloned().collect()
    }

    fn is_confirmed(&self, settings: &Settings, initial: &Initial) -> bool {
        let seeds = Seeds {
            members: &initial.members,
            token: &initial.token,
            own: &settings.name,
            has_names: !initial.is_from_dns,
        };
        self.profiles().any(|other| {
            seeds.confirm(&Candidate {
                cluster: &Cluster::from_members(ClusterId(other.record().cluster), other.members.clone()),
                urls: &self.seeded_urls(initial),
                record: Some(other.record()),
            })
        })
    }

    /// Returns the voters that do not respond, if they and an earlier process with this ID could have been a quorum. The
    /// members that respond would know nothing of that. A leader does, because it has all committed entries. So does a
    /// member that has found the address vacant ever since it last had a leader.
    #[seeded_bug(StartBug::OneWitnessSuffices, return None)]
    fn missing_witnesses(&self, id: MemberId, listing: &Profile) -> Option<String> {
        let responds = |voter: &&Member| {
            self.all.iter().any(|Responder { url, profile }| {
                profile.record().member == voter.id.0 || overlap(&voter.peer_urls, &[(*url).clone()])
            })
        };
        let others: Vec<&Member> = listing.voters().filter(|voter| voter.id != id).collect();
        let silent: Vec<&&Member> = others.iter().filter(|voter| !responds(voter)).collect();
        let quorum = others.len().div_ceil(2) + 1;
        // etcd and earlier versions respond while their cluster waits for its first quorum.
        let is_unborn = |other: &Profile| {
            !other.has_founding && other.members.iter().all(|member| member.client_urls.is_empty())
        };
        let is_confirmed = silent.len() + 1 < quorum
            || silent.is_empty()
            || self
                .profiles()
                .filter_map(|other| other.details.as_ref())
                .any(|details| details.unused.contains(&id.0))
            || self
                .profiles()
                .any(|other| other.has_leader() && other.status.is_ready)
            || self.profiles().all(is_unborn);
        let urls: Vec<String> = silent.iter().map(|voter| voter.peer_urls.join(",")).collect();
        (!is_confirmed).then(|| urls.join(" or "))
    }
}
