//! Every state of a small release in which a pod has an empty volume, or is scaled away.

use super::super::reply::{Lookup, State, VolumeProbe};
use super::super::start::{AfterExit, EmptyPod, Exit, Source, Step, after_exit};
use super::super::{scale_down, start};
use super::*;
use std::time::Duration;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Pod {
    /// Not scheduled, so it has no name in the DNS. Its volume has data.
    Pending,
    /// Has an address and data, but its container does not run.
    Down,
    Running,
    Empty,
}

#[derive(Debug)]
struct World {
    replicas: u32,
    pods: Vec<(Pod, Path)>,
    /// The pods that have a member.
    members: Vec<u32>,
}

impl World {
    /// Returns every release of three pods in which `fixed` is empty. Each has all the members, or lacks one of an empty pod.
    fn all(replicas: u32, fixed: u32) -> Vec<World> {
        let kinds = [Pod::Pending, Pod::Down, Pod::Running, Pod::Empty];
        let choices = Vec::from_iter(kinds.iter().flat_map(|pod| Path::all(3).map(|path| (*pod, path))));
        let worlds = combinations(&choices, 2).flat_map(|mut pods| {
            pods.insert(fixed as usize, (Pod::Empty, Path::Direct));
            let without_fixed = (0..3).filter(|pod| *pod != fixed).collect();
            [vec![0, 1, 2], without_fixed].map(|members| World {
                replicas,
                pods: pods.clone(),
                members,
            })
        });
        worlds.collect()
    }

    fn each(&self) -> impl Iterator<Item = (u32, Pod, Path)> {
        (0..)
            .zip(&self.pods)
            .map(|(number, (pod, path))| (number, *pod, *path))
    }

    fn is(&self, number: u32, pod: Pod) -> bool {
        self.pods[number as usize].0 == pod
    }

    fn has_quorum(&self) -> bool {
        let running = self.members.iter().filter(|pod| self.is(**pod, Pod::Running));
        running.count() * 2 > self.members.len()
    }

    fn is_all_reachable(&self) -> bool {
        self.each().all(|(_, _, path)| path.reaches_pod())
    }

    /// Returns the first member list that the rules accept.
    fn member_list(&self) -> Option<Vec<Member>> {
        self.each().find_map(|(number, _, path)| {
            let target = match path {
                Path::Direct | Path::Sidecar => number,
                Path::Stale(other) => other,
                Path::Foreign => return listed(OTHER_DOMAIN, OTHER_FIRST_ID, &[(number, false)]),
                _ => return None,
            };
            let members = Vec::from_iter(self.members.iter().map(|pod| (*pod, false)));
            listed(DOMAIN, FIRST_ID, &members).filter(|_| self.is(target, Pod::Running) && self.has_quorum())
        })
    }

    fn probes(&self) -> Vec<VolumeProbe> {
        let report = |number, domain| response(200, State::Empty.report(&format!("kv-{number}.{domain}")));
        let ours = |number| self.is(number, Pod::Empty).then(|| report(number, DOMAIN));
        let theirs = |number| Some(report(number, OTHER_DOMAIN));
        let probes = self.each().map(|(pod, kind, path)| {
            let (lookup, answer) = match path {
                Path::NoDns => (Lookup::Failed, Answer::Unreachable),
                _ if kind == Pod::Pending && path.reaches_pod() => (Lookup::Missing, Answer::Unreachable),
                _ => (Lookup::Found, path.carry(pod, ours, theirs)),
            };
            VolumeProbe { pod, lookup, answer }
        });
        probes.collect()
    }

    fn check_empty_pod(&self, own: u32) -> Verdict {
        let probes = self.probes();
        // Nobody can know of a pod that `kubectl scale` has added if it has no name.
        if probes[self.replicas as usize..]
            .iter()
            .any(|probe| probe.lookup == Lookup::Missing)
        {
            return Ok(());
        }
        let new_pod = |number| EmptyPod {
            number,
            is_emptied: false,
            source: Source::Nothing,
        };
        let step = start::step(
            &release(self.replicas),
            new_pod(own),
            self.member_list().as_deref(),
            &probes,
        );
        let is_new = self.each().all(|(_, pod, _)| pod == Pod::Empty);
        match step {
            Step::Found => {
                ensure(is_new, "founds a cluster beside data", self)?;
                let mut others = (0..3).filter(|other| *other != own);
                let has_rival = others
                    .any(|other| start::step(&release(3), new_pod(other), None, &probes) == Step::Found);
                ensure(!has_rival, "two pods found a cluster", self)
            }
            Step::Replace(id) => ensure(id == FIRST_ID + u64::from(own), "removes a wrong member", self),
            Step::Join => {
                ensure(self.has_quorum(), "joins another cluster", self)?;
                ensure(!self.members.contains(&own), "has two members", self)
            }
            Step::WaitFor(_) | Step::WaitForFounder | Step::WaitForOperator(_) => {
                let could_act = self.has_quorum() || (is_new && own == 0);
                ensure(!(could_act && self.is_all_reachable()), "waits for nothing", self)
            }
        }
    }

    fn check_scale_down(mut self) -> Verdict {
        let mut hook = scale_down::ScaleDown::default();
        let mut now = Duration::ZERO;
        loop {
            let step = hook.step(
                now,
                &release(self.replicas),
                self.member_list().as_deref(),
                &self.probes(),
            );
            let surplus = Vec::from_iter(self.members.iter().copied().filter(|pod| *pod >= self.replicas));
            let stops_member = surplus.iter().any(|pod| self.is(*pod, Pod::Running));
            match step {
                scale_down::Step::Remove { id, .. } => {
                    let is_last = surplus.last().is_some_and(|pod| id == FIRST_ID + u64::from(*pod));
                    ensure(is_last, "removes a wrong member", &self)?;
                    self.members.pop();
                }
                scale_down::Step::Proceed => {
                    return ensure(surplus.is_empty(), "leaves a member without a pod", &self);
                }
                scale_down::Step::ProceedWithoutQuorum => {
                    return ensure(!stops_member, "stops a member", &self);
                }
                scale_down::Step::WaitForDns => now += Duration::from_secs(20),
                scale_down::Step::WaitFor(_) => {
                    let mut surplus_pods = self.each().skip(self.replicas as usize);
                    let is_harmless =
                        surplus_pods.all(|(_, pod, _)| matches!(pod, Pod::Empty | Pod::Pending));
                    let could_act = self.has_quorum() || is_harmless;
                    return ensure(!(could_act && self.is_all_reachable()), "blocks a repair", &self);
                }
            }
        }
    }
}

pub(super) fn empty_pods() -> Verdict {
    let mut cases = [(3, 0), (3, 1), (1, 0)].into_iter();
    cases.try_for_each(|(replicas, own)| {
        World::all(replicas, own)
            .iter()
            .try_for_each(|world| world.check_empty_pod(own))
    })
}

pub(super) fn scale_downs() -> Verdict {
    let mut worlds = [(1, 0), (1, 2), (2, 0), (3, 0)]
        .into_iter()
        .flat_map(|(replicas, empty)| World::all(replicas, empty));
    worlds.try_for_each(World::check_scale_down)
}

/// Lets the server of each kind of member exit, in a pod that it has served in or in a new one.
pub(super) fn exits() -> Verdict {
    combinations(&[false, true], 3).try_for_each(|choice| {
        let exit = Exit {
            is_removed: choice[0],
            has_served: choice[1],
            is_unconfirmed: choice[2],
        };
        let action = after_exit(exit);
        let may_vote = !exit.is_removed && !exit.is_unconfirmed;
        let deletes = matches!(action, AfterExit::Rejoin | AfterExit::ForgetAndFail);
        ensure(!(may_vote && deletes), "deletes the data of a voter", &exit)?;
        let undoes_removal = exit.is_removed && exit.has_served && action != AfterExit::Idle;
        ensure(!undoes_removal, "undoes a scale-down", &exit)?;
        ensure(
            may_vote || exit.has_served || deletes,
            "never gets a member",
            &exit,
        )
    })
}

#[test]
fn an_empty_pod_founds_a_cluster_only_if_no_data_exists() {
    assert_eq!(empty_pods(), Ok(()));
}

#[test]
fn a_scale_down_needs_a_quorum_only_to_remove_members() {
    assert_eq!(scale_downs(), Ok(()));
}

#[test]
fn a_pod_deletes_only_data_that_cannot_vote() {
    assert_eq!(exits(), Ok(()));
}
