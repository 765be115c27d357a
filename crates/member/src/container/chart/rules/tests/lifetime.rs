//! The life of a release whose pods lose their data, behind a DNS that fails and caches. Unlike the other models, this one has
//! time and volumes, so it finds decisions that were right once and are repeated.

use super::super::reply::{Lookup, VolumeProbe, are_all_pods};
use super::super::scale_down::{self, ScaleDown};
use super::super::start::{self, Contents, EmptyPod, Source, Step};
use super::*;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

const SEEDS: u64 = 1500;
const PODS: u32 = 3;
const STEPS: usize = 60;
const CACHE_SECONDS: u64 = 30;

/// What the DNS does with the name of a pod.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Dns {
    Works,
    /// Returns an address that the pod no longer has.
    Stale,
    Fails,
    /// One server has just started, and denies the name. The next lookup fails.
    Flaps,
}

#[derive(Clone, Debug)]
struct Pod {
    is_up: bool,
    volume: Contents,
    /// Whether this volume has ever had data, whatever its files say.
    is_used: bool,
    dns: Dns,
}

#[derive(Debug)]
struct World {
    /// The chart's `replicaCount`. `kubectl scale` has added the other pods.
    replicas: u32,
    pods: Vec<Pod>,
    /// The pods that have a member in the cluster.
    members: BTreeSet<u32>,
    /// The pods ask a server that knows nothing about Kubernetes.
    has_foreign_dns: bool,
    is_service_name_failing: bool,
    events: Vec<String>,
}

fn flags(state: &str) -> Option<Vec<String>> {
    Some(vec![format!("--initial-cluster-state={state}")])
}

impl World {
    /// Returns a new release, or one whose volumes were written by chart 0.4 or 0.5.
    fn new(random: &mut StdRng) -> World {
        let is_upgraded = random.random_bool(0.5);
        let pods = (0..PODS).map(|number| Pod {
            is_up: true,
            volume: Contents {
                has_data: is_upgraded,
                first_flags: flags(if number == 0 { "new" } else { "existing" }).filter(|_| is_upgraded),
            },
            is_used: is_upgraded,
            dns: Dns::Works,
        });
        World {
            replicas: *[1, PODS, PODS].choose(random).unwrap(),
            pods: pods.collect(),
            members: (0..PODS).filter(|_| is_upgraded).collect(),
            has_foreign_dns: false,
            is_service_name_failing: false,
            events: Vec::new(),
        }
    }

    fn pod(&mut self, number: u32) -> &mut Pod {
        &mut self.pods[number as usize]
    }

    fn runs_member(&self, number: u32) -> bool {
        let pod = &self.pods[number as usize];
        pod.is_up && pod.volume.has_data
    }

    fn has_quorum(&self) -> bool {
        self.members.iter().filter(|pod| self.runs_member(**pod)).count() * 2 > self.members.len()
    }

    fn is_reachable(&self, number: u32) -> bool {
        !self.has_foreign_dns && self.pods[number as usize].dns == Dns::Works
    }

    fn member_list(&self) -> Option<Vec<Member>> {
        let answers = (0..PODS).any(|pod| self.runs_member(pod) && self.is_reachable(pod));
        let members = Vec::from_iter(self.members.iter().map(|pod| (*pod, false)));
        listed(DOMAIN, FIRST_ID, &members).filter(|_| answers && self.has_quorum())
    }

    fn probes(&self) -> Vec<VolumeProbe> {
        use Lookup::{Failed, Found, Missing};
        let address = |pod: u32| IpAddr::from([10, 0, 0, pod as u8]);
        let found = Vec::from_iter((0..PODS).filter(|pod| self.is_reachable(*pod)).map(address));
        let lists_pods = !self.has_foreign_dns && !self.is_service_name_failing;
        let service = Vec::from_iter((0..PODS).filter(|_| lists_pods).map(address));
        let probes = (0..).zip(&self.pods).map(|(number, pod)| {
            let lookup = match pod.dns {
                _ if self.has_foreign_dns => Lookup::conclude(&[Missing; 3], Missing),
                Dns::Works | Dns::Stale => Lookup::conclude(&[Found], Found),
                _ if are_all_pods(&found, &service) => Missing,
                Dns::Fails => Lookup::conclude(&[Failed], Found),
                Dns::Flaps => Lookup::conclude(&[Missing, Failed], Found),
            };
            let state = pod
                .volume
                .vacancy()
                .filter(|_| pod.is_up && self.is_reachable(number));
            let report = state.map(|state| response(200, state.report(&format!("kv-{number}.{DOMAIN}"))));
            VolumeProbe {
                pod: number,
                lookup,
                answer: report.unwrap_or(Answer::Unreachable),
            }
        });
        probes.collect()
    }

    fn disturb(&mut self, random: &mut StdRng) {
        let number = random.random_range(0..PODS);
        let dns = [Dns::Works, Dns::Works, Dns::Stale, Dns::Fails, Dns::Flaps];
        let event = match random.random_range(0..12) {
            0 | 1 => {
                self.pod(number).volume.has_data = false;
                "loses its data"
            }
            2 => {
                self.pod(number).volume = Contents::default();
                self.pod(number).is_used = false;
                "gets a new volume"
            }
            3 | 4 => {
                self.pod(number).is_up = random.random_bool(0.6);
                "may stop or start"
            }
            5 => {
                self.has_foreign_dns = random.random_bool(0.3);
                self.is_service_name_failing = random.random_bool(0.5);
                "sees the whole DNS change"
            }
            _ => {
                self.pod(number).dns = *dns.choose(random).unwrap();
                "sees its name change"
            }
        };
        self.events.push(format!("pod {number} {event}"));
    }

    fn found(&mut self, number: u32) -> Verdict {
        let has_data = self.pods.iter().any(|pod| pod.volume.has_data);
        ensure(!has_data, "founds a second cluster", self)?;
        let has_existed = self.pods.iter().any(|pod| pod.is_used);
        ensure(!has_existed, "replaces a lost cluster by an empty one", self)?;
        self.members.clear();
        self.enter(number);
        Ok(())
    }

    fn enter(&mut self, number: u32) {
        self.members.insert(number);
        self.pod(number).is_used = true;
        self.pod(number).volume = Contents {
            has_data: true,
            first_flags: flags("existing"),
        };
    }

    /// Lets a pod take one step. With `loses_data`, that happens between its look at the volume and the start of its server.
    fn run(&mut self, number: u32, loses_data: bool) -> Verdict {
        if !self.pod(number).is_up {
            return Ok(());
        }
        let volume = self.pod(number).volume.clone();
        if volume.vacancy().is_none() {
            self.pod(number).volume.has_data &= !loses_data;
            // As in etcd, the last flag counts, and a server without data founds a cluster by default.
            let state = volume
                .cluster_flags()
                .into_iter()
                .rfind(|flag| flag.contains("state="));
            let may_found = state.is_none_or(|flag| flag.ends_with("=new"));
            return if may_found && !self.pod(number).volume.has_data {
                self.found(number)
            } else {
                Ok(())
            };
        }
        let own = EmptyPod {
            number,
            is_emptied: volume.first_flags.is_some(),
            source: Source::Nothing,
        };
        let step = start::step(
            &release(self.replicas),
            own,
            self.member_list().as_deref(),
            &self.probes(),
        );
        self.events.push(format!("pod {number} decides {step:?}"));
        match step {
            Step::Found => return self.found(number),
            Step::Replace(id) => self.members.retain(|pod| FIRST_ID + u64::from(*pod) != id),
            Step::Join => self.enter(number),
            Step::WaitForFounder | Step::WaitFor(_) | Step::WaitForOperator(_) => {}
        }
        Ok(())
    }

    /// Runs the hook of a scale-down to one pod. A DNS cache denies all names for the first `denied` seconds.
    fn check_scale_down(&self, denied: u64) -> Verdict {
        let mut hook = ScaleDown::default();
        for second in (0..=2 * CACHE_SECONDS).step_by(5) {
            let (mut members, mut probes) = (self.member_list(), self.probes());
            if second < denied {
                members = None;
                for probe in &mut probes {
                    (probe.lookup, probe.answer) = (Lookup::Missing, Answer::Unreachable);
                }
            }
            let step = hook.step(
                Duration::from_secs(second),
                &release(1),
                members.as_deref(),
                &probes,
            );
            let proceeds = matches!(
                step,
                scale_down::Step::Proceed | scale_down::Step::ProceedWithoutQuorum
            );
            let stops_member = (1..PODS).any(|pod| self.runs_member(pod));
            ensure(!(proceeds && stops_member), "scales a running member away", self)?;
        }
        Ok(())
    }

    /// Ends all faults. Every pod must then get a member by itself, unless the quorum's data is lost.
    fn check_recovery(&mut self) -> Verdict {
        self.has_foreign_dns = false;
        for pod in &mut self.pods {
            (pod.is_up, pod.dns) = (true, Dns::Works);
        }
        let can_recover = self.has_quorum() || self.pods.iter().all(|pod| !pod.is_used);
        for turn in 0..4 * PODS {
            self.run(turn % PODS, false)?;
        }
        let is_complete = (0..PODS).all(|pod| self.runs_member(pod) && self.members.contains(&pod));
        ensure(is_complete || !can_recover, "a pod never rejoins", self)
    }
}

fn check(seed: u64) -> Verdict {
    let random = &mut StdRng::seed_from_u64(seed);
    let mut world = World::new(random);
    for _ in 0..random.random_range(0..STEPS) {
        if random.random_bool(0.3) {
            world.disturb(random);
        } else {
            world.run(random.random_range(0..PODS), random.random_bool(0.02))?;
        }
    }
    world.check_scale_down(random.random_range(0..=CACHE_SECONDS))?;
    world.check_recovery()
}

pub(super) fn releases() -> Verdict {
    (0..SEEDS).try_for_each(check)
}

#[test]
fn a_cluster_is_founded_once_and_pods_without_data_rejoin() {
    assert_eq!(releases(), Ok(()));
}
