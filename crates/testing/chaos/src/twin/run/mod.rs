//! The run of one schedule on one server, inside its own namespaces. Prints the timeline.

mod census;
mod clients;
mod fleet;
mod guests;
mod operator;
mod protocol;
mod remedies;
mod site;
mod stalls;
mod starts;

use super::outcome::Outcome;
use super::schedule::Schedule;
use super::schedule::step::Action;
use anyhow::Context;
pub(super) use site::Programs;
use site::{ROOT, Site};
use std::process::Command;
use std::time::Duration;
use tokio::time::sleep;

/// Time after the last step and the last stall, in which members meet and react to each other.
const SETTLING: Duration = Duration::from_secs(6);

pub(super) async fn run(programs: Programs, schedule: &Schedule) -> anyhow::Result<Outcome> {
    crate::namespaces::prepare()?;
    std::fs::create_dir(ROOT)?;
    crate::testbed::run(
        Command::new("mount")
            .arg("--bind")
            .arg(std::env::temp_dir())
            .arg(ROOT),
    )?;
    // The end of this process removes the servers and the network faster than their destructors.
    let site = Box::leak(Box::new(Site::new(programs, schedule)?));
    if let Err(error) = set_up(site, schedule).await {
        return Ok(Outcome {
            setup_error: Some(format!("{error:#}")),
            ..Outcome::default()
        });
    }
    let setup_steps = site.step;
    for (number, step) in schedule.steps.iter().enumerate() {
        let result = operator::perform(site, step).await;
        if let Some(cluster) = site.cluster(step.machine).filter(|_| step.action.is_manual()) {
            let (number, error) = (site.step, result.err().map(|error| format!("{step}: {error}")));
            site.outcome_of(cluster).commands.insert(number, error);
        }
        // The first step chooses the leader. Requests that fail because of that would hide later differences.
        if number == 0 || step.action.is_start() || matches!(step.action, Action::Stop | Action::Kill) {
            site.update_applications().await;
        }
        if number == 0 {
            sleep(Duration::from_secs(1)).await;
        }
    }
    site.await_stalls().await;
    sleep(SETTLING).await;
    census::take(site, setup_steps).await;
    census::check_verdicts(site).await;
    println!("{}", site.outcome);
    remedies::apply(site).await;
    Ok(site.outcome.clone())
}

async fn set_up(site: &mut Site, schedule: &Schedule) -> anyhow::Result<()> {
    for step in &schedule.setup {
        // A slow start on a busy machine is not an error. The write below decides.
        let _ = operator::perform(site, step).await;
    }
    for machine in site.switched_on() {
        let cluster = site.cluster(machine).context("no cluster")?;
        let key = census::first_key(cluster);
        site.write(machine, &key, 30)
            .await
            .with_context(|| site.complaint(machine))?;
        site.acknowledged.writes.borrow_mut().push(clients::Write {
            cluster,
            key,
            machine: Some(machine),
            is_waived: false,
        });
    }
    anyhow::ensure!(!site.switched_on().is_empty(), "no server has started");
    Ok(())
}
