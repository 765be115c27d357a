//! Predicts all steps of a run, and what will be left to do after it. No I/O.

use super::plan::{self, Step};
use super::state::{Access, Cluster, Data, Files, Listed, Machine, Member, State, User};
use crate::setup::replacement::Stage;
use std::collections::BTreeMap;

/// Returns the steps, and the state after them if each succeeds. A new cluster will lack these applications.
pub(super) fn steps(state: &State, applications: &[String]) -> (Vec<Step>, State) {
    let (mut steps, mut state) = (Vec::new(), state.clone());
    while let Some(step) = plan::next(&state) {
        predict(&mut state, &step, applications);
        steps.push(step);
    }
    (steps, state)
}

/// Each step changes what has made it due, so the preview ends.
pub(super) fn predict(state: &mut State, step: &Step, applications: &[String]) {
    let member = state
        .members
        .iter_mut()
        .find(|member| Some(&*member.name) == step.machine());
    if let Some(machine) = member.and_then(|member| member.machine.as_mut()) {
        on_machine(machine, step);
    }
    if let Some(cluster) = &mut state.cluster {
        in_cluster(cluster, &state.members, step);
    }
    let machines = state
        .members
        .iter_mut()
        .filter_map(|member| member.machine.as_mut());
    let outdate = |files: &mut Files| *files = Files::Outdated.max(*files);
    match step {
        Step::ClosePermit => state.may_create = false,
        Step::Found(_) => state.cluster = founded(&state.members, applications),
        Step::Dismiss(_) => machines.for_each(|machine| outdate(&mut machine.revocations)),
        Step::Forget(former) => {
            machines.for_each(|machine| outdate(&mut machine.revocations));
            state.former.retain(|other| other != former);
        }
        Step::Advance(stage) => {
            for machine in machines {
                outdate(&mut machine.certificates);
                if *stage == Stage::Clients {
                    outdate(&mut machine.revocations);
                }
            }
            state.replacement = Some(*stage).filter(|stage| *stage != Stage::Finish);
        }
        _ => {}
    }
}

fn on_machine(machine: &mut Machine, step: &Step) {
    let install = |files: &mut Files| {
        if *files == Files::Outdated {
            *files = Files::Current;
        }
    };
    if matches!(step, Step::Install(_) | Step::Found(_) | Step::Join(_)) {
        machine.settings = Files::Current;
    }
    if matches!(step, Step::Found(_) | Step::Join(_))
        || (matches!(step, Step::Install(_)) && !machine.is_running)
    {
        (machine.certificates, machine.revocations) = (Files::Current, Files::Current);
    }
    match step {
        Step::Certificates(_) => machine.certificates = Files::Current,
        Step::Revocations(_) => machine.revocations = Files::Current,
        Step::Restart { .. } => {
            install(&mut machine.settings);
            (machine.is_running, machine.needs_restart, machine.is_on_trial) = (true, false, true);
        }
        Step::Verify(_) => (machine.is_on_trial, machine.is_running) = (false, true),
        Step::Permit(_) => machine.has_ticket = true,
        Step::Found(_) | Step::Join(_) => {
            (machine.data, machine.is_running, machine.needs_restart) = (Data::Own, true, false);
            (machine.has_ticket, machine.is_on_trial) = (false, false);
        }
        Step::SetAside(_) => (machine.data, machine.is_running) = (Data::None, false),
        _ => {}
    }
}

fn in_cluster(cluster: &mut Cluster, members: &[Member], step: &Step) {
    let named = |name: &str| members.iter().find(|member| member.name == name);
    let mut change = |name: &str, change: &dyn Fn(&mut Listed)| {
        let entries = cluster.members.iter_mut();
        entries
            .filter(|listed| named(name).is_some_and(|member| member.is(listed)))
            .for_each(change);
    };
    match step {
        Step::Restart { name, .. } | Step::Verify(name) | Step::Join(name) => change(name, &|listed| {
            (listed.name, listed.is_started, listed.is_healthy) = (name.clone(), true, true);
        }),
        Step::Promote(name) => change(name, &|listed| listed.is_learner = false),
        Step::Add(name) => {
            let id = (1..).find(|id| cluster.members.iter().all(|listed| listed.id != *id));
            cluster.members.extend(named(name).map(|member| Listed {
                id: id.unwrap_or_default(),
                name: String::new(),
                peer_url: member.peer_url.clone(),
                is_learner: true,
                is_started: false,
                is_healthy: false,
            }));
        }
        Step::Remove { id, .. } => cluster.members.retain(|listed| listed.id != *id),
        Step::EnableAuth { .. } => cluster.access.is_enabled = true,
        Step::Grant(name) => drop(cluster.access.applications.insert(name.clone(), User::Current)),
        Step::Dismiss(name) => drop(cluster.access.applications.remove(name)),
        _ => {}
    }
    let has_settings = |member: &Member| {
        cluster.entry(member).is_none() || member.has(|it| it.settings == Files::Current && !it.needs_restart)
    };
    if matches!(step, Step::Verify(_)) && members.iter().all(has_settings) {
        cluster.max_learners = members
            .iter()
            .map(|member| member.max_learners)
            .min()
            .unwrap_or(1);
    }
}

fn founded(members: &[Member], applications: &[String]) -> Option<Cluster> {
    let founders = Vec::from_iter(members.iter().filter(|member| !member.is_replica));
    let entry = |(id, member): (u64, &&Member)| Listed {
        id,
        name: member.name.clone(),
        peer_url: member.peer_url.clone(),
        is_learner: false,
        is_started: true,
        is_healthy: true,
    };
    founders
        .iter()
        .all(|member| member.has(|it| it.is_running))
        .then(|| Cluster {
            members: (1..).zip(&founders).map(entry).collect(),
            max_learners: founders
                .iter()
                .map(|member| member.max_learners)
                .min()
                .unwrap_or(1),
            access: Access {
                is_enabled: false,
                is_used: false,
                applications: BTreeMap::from_iter(
                    applications.iter().map(|name| (name.clone(), User::Outdated)),
                ),
            },
        })
}

/// Why a state differs from the description although no step is due.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Problem {
    Unreachable(String),
    ChangedByHand(String),
    OtherData(String),
    NotCreated,
    NoQuorum,
    Unhealthy(String),
    RestartWaits(String),
    RevocationWaits,
    NoRoom(String),
    JoinWaits(String),
    RemovalWaits(String),
    ForeignUser(String),
    ReplacementWaits,
}

pub(super) fn problems(state: &State) -> Vec<Problem> {
    let mut found = Vec::new();
    for member in &state.members {
        let name = member.name.clone();
        found.extend(match &member.machine {
            None => Some(Problem::Unreachable(name)),
            Some(machine) if machine.data == Data::Foreign => Some(Problem::OtherData(name)),
            Some(machine) if machine.files() == Files::Held => Some(Problem::ChangedByHand(name)),
            Some(_) => state
                .cluster
                .as_ref()
                .and_then(|cluster| of_member(state, cluster, member)),
        });
    }
    let Some(cluster) = &state.cluster else {
        found.push(if state.may_create {
            Problem::NotCreated
        } else {
            Problem::NoQuorum
        });
        return found;
    };
    let lacks_list =
        |member: &Member| member.has(|it| it.data == Data::Own && it.revocations == Files::Outdated);
    if state.members.iter().any(lacks_list) {
        found.push(Problem::RevocationWaits);
    }
    let undescribed = cluster
        .members
        .iter()
        .filter(|listed| !state.members.iter().any(|member| member.is(listed)));
    found.extend(
        undescribed.map(|listed| Problem::RemovalWaits(format!("{} at {}", listed.name, listed.peer_url))),
    );
    let foreign = cluster
        .access
        .applications
        .iter()
        .filter(|(_, user)| **user == User::Foreign);
    found.extend(foreign.map(|(name, _)| Problem::ForeignUser(name.clone())));
    if state.replacement.is_some() {
        found.push(Problem::ReplacementWaits);
    }
    found
}

fn of_member(state: &State, cluster: &Cluster, member: &Member) -> Option<Problem> {
    let name = member.name.clone();
    match cluster.entry(member) {
        None if !plan::has_room(cluster) => Some(Problem::NoRoom(name)),
        None => Some(Problem::JoinWaits(name)),
        Some(entry) if !entry.is_healthy || !plan::has_arrived(state, cluster, member) => {
            Some(Problem::Unhealthy(name))
        }
        // It serves, so its data is somewhere else than its settings say, or the address leads to another machine.
        Some(_) if member.has(|it| it.data != Data::Own) => Some(Problem::OtherData(name)),
        Some(_) => member
            .has(|it| it.needs_restart)
            .then_some(Problem::RestartWaits(name)),
    }
}
