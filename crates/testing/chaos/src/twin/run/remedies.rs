//! The steps that an operator adds by hand for members that do not serve. They are the same for every server.

use super::census::serving;
use super::operator::{perform, tool};
use super::site::{Site, path};
use crate::twin::outcome::Remedy;
use crate::twin::schedule::step::{Action, Change, MACHINES, Peer, Settings, Step};
use anyhow::Context;

/// Tries one remedy after the other, and records which has helped each member.
pub(super) async fn apply(site: &mut Site) {
    for remedy in [Remedy::Restart, Remedy::PrintedCommand, Remedy::Replacement] {
        let members = site
            .outcome
            .clusters
            .values()
            .flat_map(|cluster| &cluster.members);
        let down = members.filter(|(_, member)| member.remedy == Remedy::NotFound);
        let down: Vec<usize> = down.map(|(machine, _)| *machine).collect();
        let mut has_tried = false;
        for &machine in &down {
            let is_healthy_peer =
                |other: &usize| !down.contains(other) && site.cluster(*other) == site.cluster(machine);
            let result = match (remedy, site.switched_on().into_iter().find(is_healthy_peer)) {
                (Remedy::Restart, _) => restart(site, machine).await,
                (Remedy::PrintedCommand, None) => run_printed_command(site, machine).await,
                (Remedy::Replacement, Some(peer)) => replace(site, machine, peer).await,
                _ => continue,
            };
            has_tried |= result.is_ok();
        }
        if has_tried {
            let cured = serving(site, &down).await;
            println!("the remedy {remedy:?} has helped {cured:?} of {down:?}");
            let members = site
                .outcome
                .clusters
                .values_mut()
                .flat_map(|cluster| &mut cluster.members);
            members
                .filter(|(machine, _)| cured.contains(machine))
                .for_each(|(_, member)| member.remedy = remedy);
        }
    }
}

async fn on(site: &mut Site, machine: usize, actions: &[Action]) -> anyhow::Result<()> {
    for action in actions.iter().cloned() {
        perform(site, &Step { machine, action }).await?;
    }
    Ok(())
}

async fn restart(site: &mut Site, machine: usize) -> anyhow::Result<()> {
    on(site, machine, &[Action::Kill, Action::Chown, Action::Start]).await
}

/// Runs the last command for the data directory that the member's complaint names.
async fn run_printed_command(site: &mut Site, machine: usize) -> anyhow::Result<()> {
    let (complaint, flag) = (
        site.complaint(machine),
        format!(" --data-dir {}", path(machine, "data")),
    );
    let command = complaint
        .rsplit_once(&flag)
        .and_then(|(before, _)| before.rsplit_once("utl "));
    let arguments = command.context("no command")?.1.to_owned() + &flag;
    on(site, machine, &[Action::Kill]).await?;
    let result = tool(site, machine, "utl", &arguments).await;
    println!("{arguments}: {result:?}");
    restart(site, machine).await
}

/// Adds the member as a learner, so that a failure does not cost the quorum.
async fn replace(site: &mut Site, machine: usize, peer: usize) -> anyhow::Result<()> {
    let cluster = site.cluster(machine).context("no cluster")?;
    on(site, machine, &[Action::Kill, Action::Wipe]).await?;
    let address = site.address(machine);
    let change = |change| Action::Member { change, address };
    on(site, peer, &[change(Change::Remove), change(Change::AddLearner)]).await?;
    let list = site
        .retry(peer, 3, async || {
            Ok(site.client(peer).await.member_list().await?)
        })
        .await?;
    let name = format!("new{machine}");
    let peers = (0..MACHINES).filter_map(|listed| {
        let member = list
            .members()
            .iter()
            .find(|member| member.peer_urls().contains(&site.peer_url(listed)))?;
        let name = if listed == address { &name } else { member.name() };
        Some(Peer {
            name: name.to_owned(),
            address: listed,
        })
    });
    let settings = Settings {
        peers: peers.collect(),
        cluster,
        name,
        joins: true,
    };
    on(site, machine, &[Action::Configure(settings), Action::Start]).await?;
    on(site, peer, &[change(Change::Promote)]).await
}
