//! Finds out, as a client, which members serve at the end, and which writes they have.

use super::clients::{WATCHED, WRITTEN, Write};
use super::operator::PATIENCE_SECONDS;
use super::protocol::address;
use super::site::{POLL, Site};
use crate::twin::outcome::{MemberOutcome, Remedy, Session};
use crate::twin::schedule::step::ClusterName;
use crate::verdicts::Verdict;
use etcd_client::GetOptions;
use futures::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::sleep;

fn mark(machine: usize) -> String {
    format!("{WRITTEN}census/{machine}")
}

/// Returns those of the machines that acknowledge a write in time.
pub(super) async fn serving(site: &Site, machines: &[usize]) -> Vec<usize> {
    let write = async |machine: &usize| {
        site.write(*machine, &mark(*machine), PATIENCE_SECONDS)
            .await
            .ok()
            .map(|()| *machine)
    };
    join_all(machines.iter().map(write))
        .await
        .into_iter()
        .flatten()
        .filter(|machine| !is_displaced(site, *machine))
        .collect()
}

/// Returns whether an earlier process has the machine's address. That one responds, while this one is about to fail.
fn is_displaced(site: &Site, machine: usize) -> bool {
    let start = |machine| site.service(machine).map(|service| service.started_in_step);
    site.switched_on().into_iter().any(|other| {
        site.is_running(other)
            && site.address(other) == site.address(machine)
            && start(other) < start(machine)
    })
}

/// Ends the applications, and fills in the outcome.
pub(super) async fn take(site: &mut Site, setup_steps: usize) {
    let serving = serving(site, &site.switched_on()).await;
    check_watches(site, &serving).await;
    site.end_applications(|_| true);
    for running in std::mem::take(&mut site.applications) {
        let application = running.application;
        site.outcome_of(application.cluster)
            .clients
            .insert(application.name.clone(), application.outcome.take());
    }
    let mut stored = BTreeMap::new();
    for machine in serving {
        let read = site
            .retry(machine, PATIENCE_SECONDS, async || keys(site, machine).await)
            .await;
        stored.extend(read.map(|keys| (machine, keys)));
    }
    let writes = site.acknowledged.writes.take();
    for machine in site.switched_on() {
        let service = site.service(machine).expect("it is switched on");
        let mut own_writes = writes.iter().filter(|write| write.machine == Some(machine));
        let is_complete = stored
            .get(&machine)
            .is_some_and(|keys| own_writes.all(|write| keys.contains(&write.key)));
        let member = MemberOutcome {
            remedy: if stored.contains_key(&machine) {
                Remedy::Unneeded
            } else {
                Remedy::NotFound
            },
            is_bystander: is_complete && service.started_in_step <= setup_steps,
            complaint: site.complaint(machine),
        };
        site.outcome_of(service.cluster).members.insert(machine, member);
    }
    for (name, cluster) in &mut site.outcome.clusters {
        let serving = cluster.serving();
        let stores = || serving.iter().map(|machine| &stored[machine]);
        cluster.is_forked = stores().any(|keys| serving.iter().any(|other| !keys.contains(&mark(*other))));
        // Members can also follow one leader on top of different data.
        let holders = |write: &Write| stores().filter(|keys| keys.contains(&write.key)).count();
        cluster.is_forked |= writes
            .iter()
            .any(|write| (1..serving.len()).contains(&holders(write)));
        let is_lost = |write: &&Write| !serving.is_empty() && holders(write) == 0;
        let own_writes = || {
            writes
                .iter()
                .filter(|write| write.cluster == *name && !write.is_waived)
        };
        cluster.lost_writes = own_writes().filter(is_lost).count();
        cluster.has_lost_first_write = own_writes()
            .filter(is_lost)
            .any(|write| write.key == first_key(*name));
    }
}

/// Checks that a cluster whose members all serve ends up healthy. Call after [`take`].
pub(super) async fn check_verdicts(site: &mut Site) {
    let mut found = site.acknowledged.false_verdicts.take();
    let mut excused = 0;
    for (name, cluster) in site
        .outcome
        .clusters
        .iter()
        .filter(|(_, cluster)| !cluster.is_forked)
    {
        let serving: Vec<_> = cluster
            .serving()
            .iter()
            .map(|machine| Some(address(&site.host(*machine))))
            .collect();
        for machine in cluster.serving() {
            let healed = async || match Verdict::ask(address(&site.host(machine))).await {
                Some(mut verdict) if verdict.members().all(|member| serving.contains(&member)) => {
                    let is_excused = verdict.excuse_stale_addresses();
                    verdict.check_healed().map(|()| is_excused)
                }
                _ => Ok(false),
            };
            if !site.is_running(machine) {
                continue;
            }
            match site.retry(machine, 2 * PATIENCE_SECONDS, healed).await {
                Ok(is_excused) => excused += usize::from(is_excused),
                Err(error) => {
                    found.insert(*name, error.to_string());
                    break;
                }
            }
        }
    }
    site.outcome.excused_verdicts = excused;
    for (name, detail) in found {
        site.outcome_of(name).false_verdict = Some(detail);
    }
}

/// Returns the key that the setup writes.
pub(super) fn first_key(cluster: ClusterName) -> String {
    format!("{WRITTEN}first/{}", cluster.0)
}

async fn keys(site: &Site, machine: usize) -> anyhow::Result<BTreeSet<String>> {
    let response = site
        .client(machine)
        .await
        .get(WRITTEN, Some(GetOptions::new().with_prefix()))
        .await?;
    Ok(response
        .kvs()
        .iter()
        .map(|pair| String::from_utf8_lossy(pair.key()).into_owned())
        .collect())
}

/// Counts a watch as ended if it is open and gets no events.
async fn check_watches(site: &Site, serving: &[usize]) {
    let silent = || {
        let running = site
            .applications
            .iter()
            .filter(|running| !running.task.is_finished());
        let applications = running.map(|running| &running.application);
        applications.filter(|application| {
            application.outcome.borrow().watch == Session::Alive && !application.has_event.get()
        })
    };
    for _ in 0..8 {
        join_all(serving.iter().map(|machine| site.write(*machine, WATCHED, 0))).await;
        sleep(2 * POLL).await;
        if silent().next().is_none() {
            break;
        }
    }
    for application in silent() {
        application.outcome.borrow_mut().watch = Session::Ended("it gets no events".to_owned());
    }
}
