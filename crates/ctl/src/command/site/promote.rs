//! `site promote`: promotes the replica with the longest log, and makes further ones voters.
//!
//! That replica restarts within its process as the only voter of a new cluster, and the others follow it with their data.
//! A replica that was left out, or whose log is ahead, stops like an old voter. A member that the command cannot reach
//! may still be serving other clients.

use super::{name, names, old_site, state_at, switch, writes};
use crate::context::{Context, revision};
use crate::exit::{Failure, Result};
use crate::print::Summary;
use futures::future::try_join;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::Member;
use rpc_client::pb::quorate::sites::v1::{PromoteRequest, PromoteResponse, StateResponse};
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// The number of voters to which the site grows.
const VOTERS: usize = 3;
/// Time for which the promoted member may start again, and the interval at which it is asked.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Time in which a replica that was left out must respond, or counts as lost.
const LEFT_OUT_TIMEOUT: Duration = Duration::from_secs(1);

/// A member of the standby.
struct Standby<'a> {
    id: u64,
    endpoint: &'a str,
    client: Client,
    state: StateResponse,
}

pub(crate) async fn run(context: &Context, dry_run: bool, force: bool) -> Result {
    let mut site = survey(context).await?;
    if let Some(leader) = site.iter().find(|it| it.state.leader == it.id) {
        continue_promotion(context, leader, &site, dry_run).await?;
        let leader = name(&leader.state.members, leader.id);
        return context.summarize(Summary::data(
            json!({"leader": leader, "was_promoted": true, "dry_run": dry_run}),
        ));
    }
    check(&site, force)?;
    if let Some(newest) = site.first().filter(|it| it.state.leader == 0) {
        let is_old = |member: &&Member| {
            !member.client_urls.is_empty() && site.iter().all(|named| named.id != member.id)
        };
        let mut old = Vec::from_iter(site.iter().flat_map(|named| &named.state.members).filter(is_old));
        old.sort_by_key(|member| (&member.name, member.id));
        old.dedup_by_key(|member| member.id);
        try_join(
            old_site::check(context, &old, force),
            check_left_out(context, newest, &site, force),
        )
        .await?;
    }
    if let Some(newest) = site.first() {
        let named = Vec::from_iter(site.iter().map(|named| named.id));
        writes::warn_of_obstacles(context, &newest.state.members, &named).await;
    }
    if force && !dry_run && site.len() > 1 {
        hold(&site).await?;
        site = survey(context).await?;
    }
    let Some(newest) = site.first() else {
        return Err(Failure::arguments(
            "--endpoints must name the replicas of the standby site",
        ));
    };
    let members = &newest.state.members;
    let is_learner = |id: &u64| members.iter().any(|it| it.id == *id && it.is_learner);
    let mut request = PromoteRequest::default();
    request.replicas = site[1..].iter().map(|it| it.id).filter(is_learner).collect();
    (request.force, request.dry_run) = (force, dry_run);
    if request.replicas.len() + 1 < site.len() {
        // An interrupted switch has left voters in the standby. The member knows whether they can follow it.
        let mut trial = request.clone();
        let is_listed = |id: &u64| members.iter().any(|member| member.id == *id);
        (trial.replicas, trial.dry_run) = (
            site[1..].iter().map(|named| named.id).filter(is_listed).collect(),
            true,
        );
        match newest.client.promote_site(trial.clone()).await {
            Ok(_) => request.replicas = trial.replicas,
            Err(rpc_client::Error::Rejected { message, .. })
                if model::sentences::reports_cannot_follow(&message) =>
            {
                print_error!("Warning: {message}, so it cannot be kept.")
            }
            Err(error) => return Err(super::failure(error, newest.endpoint)),
        }
    }
    let response = newest
        .client
        .promote_site(request.clone())
        .await
        .map_err(|error| {
            let advice = if error.is_transient() {
                "\nThe promotion may have begun. Run the command again."
            } else {
                ""
            };
            super::failure(error, newest.endpoint).map_message(|reason| reason + advice)
        })?;
    let summary = report(context, newest, &request, &response)?;
    if dry_run {
        context.say("Nothing was changed.")?;
    } else {
        let client = wait_for_start(context, newest, response.revision).await?;
        grow(context, &client, newest, &request.replicas).await?;
        confirm_writes(context, &client, newest).await?;
    }
    context.summarize(summary)
}

async fn confirm_writes(context: &Context, client: &Client, leader: &Standby<'_>) -> Result {
    let members = state_at(context, leader.endpoint).await?.1.members;
    let voters = Vec::from_iter(
        members
            .iter()
            .filter(|member| !member.is_learner)
            .map(|member| member.id),
    );
    match writes::obstacle(context, client, &members, &voters).await {
        Some(failure) => {
            Err(failure.map_message(|reason| format!("the site is promoted, but writes fail: {reason}")))
        }
        None => context.say(format!("{} accepts writes.", name(&members, leader.id))),
    }
}

/// Fails if the endpoints are not a standby, or if it is not needed. The promoted member asks the voters too.
fn check(site: &[Standby<'_>], force: bool) -> Result {
    for Standby {
        id, endpoint, state, ..
    } in site
    {
        let is_voter = state.members.iter().any(|it| it.id == *id && !it.is_learner);
        let reason = if is_voter && state.leader != 0 {
            format!(
                "{endpoint} is a voter, and {} leads, so there is nothing to promote. `site switch` chooses the voters",
                name(&state.members, state.leader)
            )
        } else if !state.is_replica {
            format!(
                "{endpoint} is not a replica. --endpoints must name the replicas of the standby site, and no other member"
            )
        } else if state.leader != 0 && site[0].state.leader == 0 && !force {
            format!(
                "the voters still have a quorum, because {endpoint} follows their leader. `site switch` moves the cluster without any loss"
            )
        } else {
            continue;
        };
        return Err(Failure::error(reason));
    }
    Ok(())
}

/// Fails if a learner that the endpoints lack responds with a longer log. The promotion would lose its writes.
async fn check_left_out(
    context: &Context,
    newest: &Standby<'_>,
    site: &[Standby<'_>],
    force: bool,
) -> Result {
    let members = &newest.state.members;
    let left_out = members
        .iter()
        .filter(|it| it.is_learner && site.iter().all(|named| named.id != it.id));
    let asked = left_out.map(|member| async move {
        let urls = context.client_urls(member).await;
        let url = urls.first()?;
        let (_, state) = timeout(LEFT_OUT_TIMEOUT, state_at(context, url))
            .await
            .ok()?
            .ok()?;
        let is_newer = state.header?.member_id == member.id && log_end(&state) > log_end(&newest.state);
        if !is_newer && state.is_replica {
            print_error!("Warning: the replica {} at {url} works, but will be removed, because it is not among the endpoints.", member.name);
        }
        is_newer.then(|| {
            format!(
                "{} at {url} has newer data, but is not among the endpoints",
                member.name
            )
        })
    });
    for found in futures::future::join_all(asked).await.into_iter().flatten() {
        if !force {
            return Err(Failure::error(format!(
                "{found}. Add it, or accept the loss with --force"
            )));
        }
        print_error!("Warning: {found}.");
    }
    Ok(())
}

fn log_end(state: &StateResponse) -> (u64, u64) {
    (state.last_term, state.last_index)
}

/// Stops the logs of all replicas from growing, so that the longest one stays the longest.
async fn hold(site: &[Standby<'_>]) -> Result {
    let mut request = PromoteRequest::default();
    request.hold = true;
    let held = futures::future::join_all(site.iter().map(|it| it.client.promote_site(request.clone()))).await;
    for (member, result) in site.iter().zip(held) {
        result.map_err(|error| super::failure(error, member.endpoint))?;
    }
    Ok(())
}

/// Returns the members at the endpoints, the one with the longest log first.
async fn survey(context: &Context) -> Result<Vec<Standby<'_>>> {
    let states = futures::future::join_all(context.endpoints.iter().map(|it| state_at(context, it))).await;
    let mut site: Vec<Standby<'_>> = Vec::new();
    for (endpoint, state) in context.endpoints.iter().zip(states) {
        let (client, state) = state?;
        let header = state.header.unwrap_or_default();
        if site.iter().any(|it| {
            it.state
                .header
                .is_some_and(|it| it.cluster_id != header.cluster_id)
        }) {
            return Err(Failure::error(format!(
                "{endpoint} belongs to another cluster than {}",
                site[0].endpoint
            )));
        }
        if site.iter().all(|it| it.id != header.member_id) {
            site.push(Standby {
                id: header.member_id,
                endpoint,
                client,
                state,
            });
        }
    }
    site.sort_by_key(|it| std::cmp::Reverse(log_end(&it.state)));
    Ok(site)
}

/// Prints what happens to each member, and what may be lost. Returns the same as data.
fn report(
    context: &Context,
    newest: &Standby<'_>,
    request: &PromoteRequest,
    response: &PromoteResponse,
) -> Result<Summary> {
    let (members, own) = (&newest.state.members, name(&newest.state.members, newest.id));
    let verb = |done: &'static str, planned: &'static str| if request.dry_run { planned } else { done };
    context.say(format!(
        "{own} has the newest data, up to revision {}.",
        revision(&response.header)
    ))?;
    context.say(match newest.state.caught_up_ms_ago {
        Some(ms) => format!(
            "It has all writes that were acknowledged until {:.1} s ago. Later writes at the old site {} lost.",
            ms as f64 / 1000.0,
            verb("are", "would be")
        ),
        None => format!(
            "The age of that data is unknown. Any later writes at the old site {} lost.",
            verb("are", "would be")
        ),
    })?;
    if response.has_quorum {
        context.say("The old site has a quorum, and accepts writes until it meets the promoted site.")?;
    } else if !response.responding_voters.is_empty() {
        let responding = names(members, response.responding_voters.iter().copied());
        context.say(format!(
            "These voters respond, and may have newer data: {responding}."
        ))?;
    }
    let removed = members
        .iter()
        .map(|it| it.id)
        .filter(|id| *id != newest.id && !request.replicas.contains(id));
    context.say(format!(
        "{} {}.",
        verb("Removing", "Would remove"),
        names(members, removed.clone())
    ))?;
    if !request.replicas.is_empty() {
        context.say(format!(
            "{} {}.",
            verb("Keeping", "Would keep"),
            names(members, request.replicas.iter().copied())
        ))?;
    }
    context.say(format!(
        "{} the revision to {} and mark it compacted, so that watchers list again.",
        verb("Will raise", "Would raise"),
        response.revision
    ))?;
    Ok(Summary::data(json!({
        "leader": own,
        "was_promoted": false,
        "dry_run": request.dry_run,
        "newest_revision": revision(&response.header),
        "caught_up_ms_ago": newest.state.caught_up_ms_ago,
        "old_site_has_quorum": response.has_quorum,
        "removed": Vec::from_iter(removed.map(|id| name(members, id))),
        "kept": Vec::from_iter(request.replicas.iter().map(|id| name(members, *id))),
        "revision": response.revision,
    })))
}

/// Waits until the member serves the new history. It does so only after it has committed a write.
async fn wait_for_start(context: &Context, promoted: &Standby<'_>, lowest: i64) -> Result<Client> {
    let (deadline, own) = (
        Instant::now() + START_TIMEOUT,
        name(&promoted.state.members, promoted.id),
    );
    while Instant::now() < deadline {
        if let Ok((client, state)) = state_at(context, promoted.endpoint).await
            && state.leader == promoted.id
            && revision(&state.header) >= lowest
        {
            context.say(format!("{own} leads."))?;
            return Ok(client);
        }
        sleep(POLL_INTERVAL).await;
    }
    Err(Failure::error(format!(
        "{own} does not serve after {START_TIMEOUT:?}. Read its log. Its next start continues the promotion"
    )))
}

/// Completes a promotion whose command was interrupted.
async fn continue_promotion(
    context: &Context,
    leader: &Standby<'_>,
    site: &[Standby<'_>],
    dry_run: bool,
) -> Result {
    let (members, own) = (&leader.state.members, name(&leader.state.members, leader.id));
    if !leader.state.is_promoted {
        return Err(Failure::error(format!(
            "{own} is the leader, so there is nothing to promote"
        )));
    }
    context.say(format!("This site is promoted already, and {own} leads."))?;
    let voters = members.iter().filter(|it| !it.is_learner);
    if dry_run {
        return Ok(());
    }
    if voters.clone().count() >= VOTERS {
        return confirm_writes(context, &leader.client, leader).await;
    }
    let learners = members
        .iter()
        .filter(|it| it.is_learner && site.iter().any(|member| member.id == it.id));
    let others: Vec<u64> = voters
        .chain(learners)
        .map(|it| it.id)
        .filter(|id| *id != leader.id)
        .collect();
    grow(context, &leader.client, leader, &others).await?;
    confirm_writes(context, &leader.client, leader).await
}

/// Makes the first of `others` voters. A second voter without a third would only add a way to lose the quorum.
async fn grow(context: &Context, client: &Client, leader: &Standby<'_>, others: &[u64]) -> Result {
    let Some(others) = others.get(..VOTERS - 1) else {
        return context.say(
            "The site has fewer than three members. Start further replicas, and make them voters with `site switch`.",
        );
    };
    let advice = "The site is promoted, but has too few voters. If a replica has stopped, follow the message in its log. Then \
                  run this command again.";
    let voters = [&[leader.id], others].concat();
    switch::complete(context, client, &leader.state.members, (&voters, advice))
        .await
        .map(drop)
}
