//! The start of a member without data that has found no member with data: it founds a cluster, empty or from the backup.
//!
//! This is the one decision that can be wrong, because a cluster whose members are all unreachable looks like no cluster.
//! The crate's module `history` resolves the conflict when they meet.

use super::{Entry, Facts, Step};
use crate::Refusal;
use crate::data_dir::NewMember;
use crate::divergence::overlap;
use crate::{Answer, Initial, Restored, Settings, StartBug};
use model::ClusterId;
use state_machine::membership::{Cluster, Member, member_id};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time after which members that have restored different states give up. One that has agreed already can serve another
/// number for a moment.
const DISAGREEMENT_MAX: Duration = Duration::from_secs(30);
/// Time for which a member that joins repeats its questions. etcd waits ten seconds for each other member.
const JOIN_WAIT: Duration = Duration::from_secs(30);
/// Time for which a restore waits for machines that only the flags name. They may be new, or have left long ago.
const FURTHER_MACHINES_WAIT: Duration = Duration::from_secs(10);

pub(super) fn decide(
    settings: &Settings,
    facts: &Facts,
    initial: &Initial,
    own: &[String],
    may_restore: bool,
) -> Step {
    let listed = initial
        .founders
        .clone()
        .map(|(cluster, own)| NewMember { cluster, own });
    let listed = listed.ok().filter(|_| !settings.is_existing);
    if may_restore && let Some(step) = restore(settings, facts, listed.clone(), own) {
        return step;
    }
    let Some(founder) = listed else {
        let urls = initial
            .members
            .members
            .values()
            .flatten()
            .filter(|url| !own.contains(url));
        let urls = urls.cloned().collect::<Vec<_>>().join(",");
        return match (settings.target_voters, &initial.founders) {
            (Some(_), Ok(_)) => cannot_found("--initial-cluster-state is existing"),
            (Some(_), Err(reason)) => cannot_found(reason),
            (None, _) if urls.is_empty() => Step::Stop(
                Refusal::NoCluster,
                "cannot fetch cluster info from peer urls: --initial-cluster names no other member"
                    .to_owned(),
            ),
            (None, _) if facts.has_timed_out && facts.elapsed < JOIN_WAIT => Step::Listen,
            (None, _) => Step::Stop(
                Refusal::NoCluster,
                format!("cannot fetch cluster info from peer urls: {urls}: no member with data responds"),
            ),
        };
    };
    if let Some(target) = settings.target_voters {
        // With only some of the addresses, a second cluster could arise beside a running one.
        if founder.cluster.members().len() < target {
            return cannot_found("there are fewer initial members than --target-voters");
        }
        // A member that is down may have the only copy.
        if let Some(member) = others(&founder).find(|member| !facts.is_empty(member)) {
            return Step::Wait(format!(
                "a new cluster needs all initial members, with empty data directories: {} does not respond",
                member.peer_urls.join(",")
            ));
        }
    }
    Step::Run(Entry::Found(founder))
}

fn cannot_found(reason: &str) -> Step {
    Step::Wait(format!(
        "no member responds, and this one cannot create the cluster: {reason}"
    ))
}

fn others(founder: &NewMember) -> impl Iterator<Item = &Member> {
    founder
        .cluster
        .members()
        .filter(|member| member.id != founder.own)
}

/// Returns the next step of a restore on start. `None` if this member has no part in one, or if there is nothing to restore.
fn restore(settings: &Settings, facts: &Facts, listed: Option<NewMember>, own: &[String]) -> Option<Step> {
    let backed_up = match &facts.backup_members {
        None => return Some(Step::ReadBackup),
        Some(Err(error)) if listed.is_some() => return Some(Step::Stop(Refusal::NoRestore, error.clone())),
        Some(Err(_)) => return None,
        Some(Ok(members)) => former_voters(members, own),
    };
    let founder = match (listed, backed_up) {
        (Some(listed), Some(backed_up)) if is_stale(facts, &listed, &backed_up) => backed_up,
        (listed, backed_up) => listed.or(backed_up)?,
    };
    let restored = facts
        .restored
        .as_ref()
        .filter(|(staged, _)| staged.cluster.id() == founder.cluster.id());
    let Some((_, restored)) = restored else {
        return Some(Step::Restore(founder));
    };
    let agrees = |answer: &Answer| match answer {
        Answer::Empty { nonce: digest, .. } => *digest == Some(restored.digest()),
        Answer::Running(_) => *restored == Restored::Nothing,
        Answer::Silent | Answer::Starting => false,
    };
    // A member that is down can have newer data than the backup.
    let missing = others(&founder).filter(|member| !facts.answers_of(member).any(agrees));
    let missing: Vec<String> = missing.map(|member| member.peer_urls.join(",")).collect();
    if facts
        .disagrees_since
        .is_some_and(|since| facts.elapsed >= since + DISAGREEMENT_MAX)
    {
        return Some(Step::Stop(
            Refusal::DifferentRestores,
            "the members have restored different states; check that all have the same backup destination and initial \
             members, and that the old cluster has stopped, and start them again"
                .to_owned(),
        ));
    }
    match restored {
        _ if !missing.is_empty() => Some(Step::Wait(format!(
            "waiting for all initial members to read the backup: {}. To continue without them, list their successors in \
             --initial-cluster, or restore {} with `quorateutl restore`",
            missing.join(", "),
            settings.data_dir.display()
        ))),
        Restored::Cluster(_) => Some(Step::Install),
        Restored::Nothing => None,
    }
}

/// Returns the voters that the backup names as founders of a new cluster, if this member is one of them.
#[seeded_bug(StartBug::RestoreTrustsFlags, return None)]
fn former_voters(members: &[Member], own: &[String]) -> Option<NewMember> {
    let voters = members
        .iter()
        .filter(|member| !member.is_learner && !member.client_urls.is_empty());
    let voters = voters.map(|member| Member {
        id: member_id(&member.peer_urls, "restored", None),
        client_urls: Vec::new(),
        ..member.clone()
    });
    let voters: Vec<Member> = voters.collect();
    let own = voters.iter().find(|member| overlap(&member.peer_urls, own))?.id;
    let id = voters.iter().fold(0, |id, member| id ^ support::mix(member.id.0));
    let cluster = Cluster::from_members(ClusterId(id), voters);
    Some(NewMember { cluster, own })
}

/// Returns whether the flags list the members of an earlier time. They are current if they name further machines, and
/// these wait without data too: an operator has then added machines, or replaced lost ones.
fn is_stale(facts: &Facts, listed: &NewMember, backed_up: &NewMember) -> bool {
    let is_in = |cluster: &Cluster, member: &Member| {
        cluster
            .members()
            .any(|listed| overlap(&listed.peer_urls, &member.peer_urls))
    };
    let further: Vec<&Member> = others(listed)
        .filter(|member| !is_in(&backed_up.cluster, member))
        .collect();
    let may_come = facts.elapsed < FURTHER_MACHINES_WAIT
        && others(backed_up).all(|member| is_in(&listed.cluster, member));
    further.is_empty() || !(may_come || further.iter().all(|member| facts.is_empty(member)))
}
