//! Chooses the next step from the state alone, so a run can end between any two steps and the next run continues it. No I/O.
//!
//! Three rules keep the cluster safe. A member counts toward the quorum only if it has answered. A member is removed only
//! if the description or its own machine says so. And one machine at a time has settings that have not proved themselves.

use super::state::{Access, Cluster, Data, Files, Former, Listed, Machine, Member, State, User};
use crate::setup::replacement::Stage;
use crate::setup::settings::host;
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the model of this module must find.
    pub enum PlanBug {
        /// A member is restarted although another one is down.
        RestartsWithoutQuorum,
        /// A member that does not answer counts as one that does not vote.
        SilenceIsAbsence,
        /// A healthy voter is removed although the rest has no majority.
        RemovesWithoutQuorum,
        /// A machine that cannot be reached counts as one without data.
        UnreachableIsEmpty,
        /// An interrupted change of settings is not checked before the next machine gets them.
        ForgetsTrial,
        /// Empty machines create the cluster without having been given the permission.
        FoundsWithoutTicket,
        /// A file that was changed by hand is replaced.
        OverwritesByHand,
        /// The certificates of a member are revoked before it has left the cluster.
        RevokesEarly,
        /// The CAs advance although a machine lacks the files of the current stage.
        AdvancesEarly,
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Step {
    Certificates(String),
    Revocations(String),
    /// Installs all files, and neither starts nor stops the member.
    Install(String),
    /// Installs the settings, and starts or restarts the member, which is then on trial.
    Restart {
        name: String,
        interrupts: bool,
    },
    /// Waits for a member that is on trial, and puts its old files back if it does not become healthy.
    Verify(String),
    /// Gives a machine the permission to create the cluster.
    Permit(String),
    ClosePermit,
    Found(String),
    EnableAuth {
        is_used: bool,
    },
    Grant(String),
    Dismiss(String),
    Remove {
        id: u64,
        name: String,
        peer_url: String,
        has_lost_data: bool,
    },
    SetAside(String),
    Add(String),
    Join(String),
    Promote(String),
    /// Stops a member that has left, and revokes its certificates.
    Forget(Former),
    Advance(Stage),
}

impl Step {
    pub(super) fn needs_confirmation(&self) -> bool {
        match self {
            Step::Restart { interrupts, .. } => *interrupts,
            Step::EnableAuth { is_used } => *is_used,
            Step::Advance(stage) => *stage == Stage::Servers,
            Step::Dismiss(_) | Step::Remove { .. } | Step::SetAside(_) | Step::Forget(_) => true,
            _ => false,
        }
    }

    /// Returns the member on whose machine the step runs.
    pub(super) fn machine(&self) -> Option<&str> {
        match self {
            Step::Certificates(name)
            | Step::Revocations(name)
            | Step::Install(name)
            | Step::Restart { name, .. }
            | Step::Verify(name)
            | Step::Permit(name)
            | Step::Found(name)
            | Step::SetAside(name)
            | Step::Join(name) => Some(name),
            _ => None,
        }
    }
}

pub(super) fn next(state: &State) -> Option<Step> {
    let urgent = certificates(state).or_else(|| trial(state));
    let Some(cluster) = &state.cluster else {
        return urgent.or_else(|| without_cluster(state));
    };
    urgent
        .or_else(|| state.may_create.then_some(Step::ClosePermit))
        .or_else(|| access(&cluster.access))
        .or_else(|| departure(state, cluster, false))
        .or_else(|| {
            state
                .members
                .iter()
                .find_map(|member| arrival(state, cluster, member))
        })
        .or_else(|| departure(state, cluster, true))
        .or_else(|| forget(state, cluster))
        .or_else(|| settings(state, cluster))
        .or_else(|| advance(state, cluster))
}

fn find(state: &State, test: impl Fn(&Machine) -> bool) -> Option<String> {
    let member = state.members.iter().find(|member| member.has(&test))?;
    Some(member.name.clone())
}

fn majority(voters: usize) -> usize {
    voters / 2 + 1
}

/// A member has its new certificate before any other rejects the old one.
fn certificates(state: &State) -> Option<Step> {
    if let Some(name) = find(state, |it| {
        it.data == Data::Own && it.certificates == Files::Outdated
    }) {
        return Some(Step::Certificates(name));
    }
    let name = find(state, |it| {
        it.data == Data::Own && it.revocations == Files::Outdated
    })?;
    may_revoke(state).then_some(Step::Revocations(name))
}

/// Returns whether a quorum remains if the list has the certificates of all members that could not be given new ones.
pub(super) fn may_revoke(state: &State) -> bool {
    let Some(cluster) = &state.cluster else {
        return true;
    };
    let is_at_risk = |voter: &Listed| {
        let lacks_files = |member: &Member| !member.has(|it| it.certificates == Files::Current);
        state
            .members
            .iter()
            .any(|member| member.is(voter) && lacks_files(member))
    };
    let safe = cluster
        .voters()
        .filter(|voter| voter.is_healthy && !is_at_risk(voter));
    safe.count() >= majority(cluster.voters().count())
}

#[seeded_bug(PlanBug::ForgetsTrial, return None)]
fn trial(state: &State) -> Option<Step> {
    let on_trial = state
        .members
        .iter()
        .filter(|member| member.has(|it| it.is_on_trial && it.data == Data::Own));
    on_trial.into_iter().find_map(|member| {
        if member.has(|it| !it.needs_restart && (it.is_running || it.settings != Files::Outdated)) {
            return Some(Step::Verify(member.name.clone()));
        }
        restart(state, member)
    })
}

/// Returns the step, unless it could take away the quorum.
#[seeded_bug(PlanBug::RestartsWithoutQuorum, others >= majority(voters) => true)]
#[seeded_bug(PlanBug::SilenceIsAbsence, own.is_learner => own.is_learner || !own.is_healthy)]
fn restart(state: &State, member: &Member) -> Option<Step> {
    let step = |interrupts: bool| Step::Restart {
        name: member.name.clone(),
        interrupts,
    };
    if member.has(|it| !it.is_running) {
        return Some(step(false));
    }
    let cluster = state.cluster.as_ref()?;
    let own = cluster.entry(member)?;
    let others = cluster
        .voters()
        .filter(|voter| voter.is_healthy && voter.id != own.id)
        .count();
    let voters = cluster.voters().count();
    if own.is_learner || others >= majority(voters) {
        return Some(step(false));
    }
    // A cluster that is meant to be this small has no other way to change its settings.
    let described = state.members.iter().filter(|member| !member.is_replica).count();
    (described == voters && cluster.is_healthy()).then(|| step(true))
}

#[seeded_bug(PlanBug::FoundsWithoutTicket, it.has_ticket && it.data == Data::None => it.data == Data::None)]
fn without_cluster(state: &State) -> Option<Step> {
    let founders = || state.members.iter().filter(|member| !member.is_replica);
    if state.may_create {
        if find(state, |it| it.data == Data::Own).is_some() {
            return Some(Step::ClosePermit);
        }
        if !founders().all(|member| member.has(|it| it.data == Data::None && it.files() != Files::Held)) {
            return None;
        }
        let without_ticket = founders().find(|member| member.has(|it| !it.has_ticket));
        return Some(without_ticket.map_or(Step::ClosePermit, |member| Step::Permit(member.name.clone())));
    }
    let is_ready = |it: &Machine| it.has_ticket && it.data == Data::None && it.files() != Files::Held;
    if let Some(founder) = founders().find(|member| member.has(is_ready)) {
        return Some(Step::Found(founder.name.clone()));
    }
    // A restore needs the files. Only the operator knows whether a member may start.
    let is_due = |it: &Machine| {
        matches!(it.data, Data::None | Data::Own) && !it.is_running && it.files() == Files::Outdated
    };
    find(state, is_due).map(Step::Install)
}

fn access(access: &Access) -> Option<Step> {
    let find = |wanted: User| access.applications.iter().find(|(_, user)| **user == wanted);
    if let Some((name, _)) = find(User::Outdated) {
        return Some(Step::Grant(name.clone()));
    }
    // A cluster without applications may be meant to run without users, as under Kubernetes.
    if !access.is_enabled && (!access.is_used || find(User::Current).is_some()) {
        return Some(Step::EnableAuth {
            is_used: access.is_used,
        });
    }
    find(User::Removed).map(|(name, _)| Step::Dismiss(name.clone()))
}

fn can_join(member: &Member) -> bool {
    member.has(|it| it.data != Data::Foreign && it.files() != Files::Held)
}

/// Returns whether a member has the role that it is meant to keep.
pub(super) fn has_arrived(state: &State, cluster: &Cluster, member: &Member) -> bool {
    let has_enough_voters = state
        .target_voters
        .is_some_and(|target| cluster.voters().count() >= target);
    let entry = cluster.entry(member);
    entry.is_some_and(|entry| {
        entry.is_started && (!entry.is_learner || member.is_replica || has_enough_voters)
    })
}

/// Finds a member to remove. One that is down leaves first, because it keeps others from joining. A healthy voter leaves last.
#[seeded_bug(PlanBug::UnreachableIsEmpty, member.has(|it| it.data == Data::None) => _ || member.machine.is_none())]
#[seeded_bug(PlanBug::UnreachableIsEmpty, can_join(successor) => true)]
#[seeded_bug(PlanBug::RemovesWithoutQuorum, healthy >= majority(rest.count()) => true)]
fn departure(state: &State, cluster: &Cluster, is_healthy_voter: bool) -> Option<Step> {
    let is_due = |listed: &Listed| {
        if let Some(member) = state.members.iter().find(|member| member.is(listed)) {
            let has_lost_data =
                listed.is_started && !listed.is_healthy && member.has(|it| it.data == Data::None);
            if !has_lost_data {
                return false;
            }
        }
        match state.members.iter().find(|member| member.succeeds(listed)) {
            Some(successor) => can_join(successor) && (!is_healthy_voter || is_settled(state, cluster)),
            None if !is_healthy_voter => true,
            None => state
                .members
                .iter()
                .all(|member| member.is_replica || has_arrived(state, cluster, member)),
        }
    };
    let keeps_quorum = |listed: &Listed| {
        let rest = cluster.voters().filter(|voter| voter.id != listed.id);
        let healthy = rest.clone().filter(|voter| voter.is_healthy).count();
        healthy >= majority(rest.count())
    };
    let candidates = cluster.members.iter();
    let mut candidates =
        candidates.filter(|listed| is_healthy_voter == (listed.is_healthy && !listed.is_learner));
    let listed = candidates.find(|listed| is_due(listed) && keeps_quorum(listed))?;
    Some(Step::Remove {
        id: listed.id,
        name: listed.name.clone(),
        peer_url: listed.peer_url.clone(),
        has_lost_data: state.members.iter().any(|member| member.is(listed)),
    })
}

/// Returns whether a successor could join right now: all voters are healthy, and no other member is missing.
fn is_settled(state: &State, cluster: &Cluster) -> bool {
    let is_waiting = |member: &Member| {
        (cluster.members.iter()).any(|listed| member.succeeds(listed) && !member.is(listed))
    };
    let is_in_place =
        |member: &Member| member.is_replica || has_arrived(state, cluster, member) || is_waiting(member);
    cluster.is_healthy() && has_room(cluster) && state.members.iter().all(is_in_place)
}

pub(super) fn has_room(cluster: &Cluster) -> bool {
    cluster.members.len() - cluster.voters().count() < cluster.max_learners
}

fn arrival(state: &State, cluster: &Cluster, member: &Member) -> Option<Step> {
    let name = member.name.clone();
    if let Some(entry) = cluster.entry(member) {
        if !entry.is_started {
            return (can_join(member) && member.has(|it| it.data == Data::None)).then_some(Step::Join(name));
        }
        return (entry.is_healthy && !has_arrived(state, cluster, member)).then_some(Step::Promote(name));
    }
    if !can_join(member) || cluster.members.iter().any(|listed| member.succeeds(listed)) {
        return None;
    }
    match &member.machine.as_ref()?.data {
        Data::None => (cluster.is_healthy() && has_room(cluster)).then_some(Step::Add(name)),
        Data::Former { peer_url } if cluster.members.iter().any(|listed| listed.peer_url == *peer_url) => {
            None
        }
        Data::Own | Data::Former { .. } => Some(Step::SetAside(name)),
        Data::Foreign => None,
    }
}

#[seeded_bug(PlanBug::RevokesEarly, !cluster.members.iter().any(..) => true)]
fn forget(state: &State, cluster: &Cluster) -> Option<Step> {
    let has_left = |former: &&Former| {
        !cluster.members.iter().any(|listed| {
            (listed.name.is_empty() || listed.name == former.name)
                && former.hosts.iter().any(|own| own == host(&listed.peer_url))
        })
    };
    state.former.iter().find(has_left).cloned().map(Step::Forget)
}

#[seeded_bug(PlanBug::OverwritesByHand, it.settings == Files::Outdated => it.settings != Files::Current)]
fn settings(state: &State, cluster: &Cluster) -> Option<Step> {
    let joined = state.members.iter();
    let joined =
        joined.filter(|member| cluster.entry(member).is_some() && member.has(|it| it.data == Data::Own));
    let mut joined = Vec::from_iter(joined);
    // Those that are down come first, because they give the others room.
    joined.sort_by_key(|member| cluster.entry(member).is_some_and(|entry| entry.is_healthy));
    let is_trying = find(state, |it| it.is_on_trial && it.data == Data::Own).is_some();
    joined.into_iter().find_map(|member| {
        if member.has(|it| it.needs_restart || !it.is_running) {
            // The trial may be waiting for this member to return.
            return restart(state, member).filter(|_| !is_trying || member.has(|it| !it.is_running));
        }
        member
            .has(|it| it.settings == Files::Outdated)
            .then(|| Step::Install(member.name.clone()))
    })
}

#[seeded_bug(PlanBug::AdvancesEarly, state.members.iter().all(is_current) => true)]
fn advance(state: &State, cluster: &Cluster) -> Option<Step> {
    let is_current = |member: &Member| member.has(|it| it.certificates == Files::Current);
    let is_described = |listed: &Listed| state.members.iter().any(|member| member.is(listed));
    if !(state.members.iter().all(is_current) && cluster.members.iter().all(is_described)) {
        return None;
    }
    match state.replacement? {
        Stage::Trust => Some(Step::Advance(Stage::Clients)),
        Stage::Clients => state.may_hand_over.then_some(Step::Advance(Stage::Servers)),
        Stage::Servers | Stage::Finish => Some(Step::Advance(Stage::Finish)),
    }
}
