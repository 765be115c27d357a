//! `site switch`: asks the leader for one step after the other.

use super::{name, names, reason, state_at, writes};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::print::Summary;
use model::Rejection;
use rpc_client::pb::etcdserverpb::{Member, MemberListRequest, StatusRequest};
use rpc_client::pb::quorate::sites::v1::switch_step::Action;
use rpc_client::pb::quorate::sites::v1::{SwitchRequest, SwitchStep};
use rpc_client::{Client, Options};
use serde_json::json;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Time limit of one step, which asks all members, and the time for which it is repeated.
const STEP_TIMEOUT: Duration = Duration::from_secs(20);
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);

pub(crate) async fn run(context: &Context, args: &[String], dry_run: bool) -> Result {
    if args.is_empty() {
        return Err(Failure::arguments("name the members that shall be the voters"));
    }
    let client = context.client().await?;
    let members = client
        .member_list(MemberListRequest { linearizable: true })
        .await?
        .members;
    let mut voters = Vec::new();
    for word in args.iter().flat_map(|arg| arg.split(',')) {
        let id = find(&members, word)?;
        if !voters.contains(&id) {
            voters.push(id);
        }
    }
    check_settings(context, &members).await?;
    let promoted = members
        .iter()
        .filter(|member| member.is_learner && voters.contains(&member.id));
    if let Some(reason) = writes::exceeded_quota(context, promoted).await {
        return Err(Failure::error(format!(
            "the switch would stop all writes: {reason}"
        )));
    }
    writes::warn_of_obstacles(context, &members, &voters).await;
    if voters.len() < 3 {
        print_error!("Warning: with fewer than three voters, the cluster stops if one of them fails.");
    }
    let steps = if dry_run {
        plan(context, &client, &members, &voters).await?
    } else {
        let advice = "The cluster keeps working. `site switch` with the same members continues, and with the previous voters \
                      goes back.";
        let steps = complete(context, &client, &members, (&voters, advice)).await?;
        if let Some(failure) = writes::obstacle(context, &client, &members, &voters).await {
            return Err(
                failure.map_message(|reason| format!("the switch is complete, but writes fail: {reason}"))
            );
        }
        steps
    };
    let step = |step: &SwitchStep| json!({"action": step.action().as_str_name(), "member": name(&members, step.member)});
    context.summarize(Summary::data(json!({
        "voters": Vec::from_iter(voters.iter().map(|id| name(&members, *id))),
        "steps": Vec::from_iter(steps.iter().map(step)),
        "dry_run": dry_run,
    })))
}

/// Prints and returns the steps that a switch would take.
async fn plan(
    context: &Context,
    client: &Client,
    members: &[Member],
    voters: &[u64],
) -> Result<Vec<SwitchStep>> {
    let steps = step(context, client, members, (voters, true)).await;
    let steps = steps.map_err(|error| super::failure(error, "the leader"))?;
    for step in &steps {
        context.say(format!("Would {}.", describe(members, step).0))?;
    }
    context.say(match steps.is_empty() {
        true => "These members are the voters already.",
        false => "No write would be lost. Nothing was changed.",
    })?;
    Ok(steps)
}

fn find(members: &[Member], word: &str) -> Result<u64> {
    let id = u64::from_str_radix(word, 16).ok();
    let mut found = members
        .iter()
        .filter(|it| !word.is_empty() && (it.name == word || Some(it.id) == id));
    match (found.next(), found.next()) {
        (Some(member), None) => Ok(member.id),
        (Some(_), Some(_)) => Err(Failure::arguments(format!(
            "several members have the name {word:?}; use an ID"
        ))),
        (None, _) => Err(Failure::arguments(format!(
            "the cluster has no member {word:?}, only {}",
            names(members, members.iter().map(|it| it.id))
        ))),
    }
}

/// A member with another `--max-learners` may have rejected an addition, and would count other voters.
async fn check_settings(context: &Context, members: &[Member]) -> Result {
    let ask = async |member: &Member| {
        let urls = context.client_urls(member).await;
        // The leader reports a member that does not respond.
        Some((member.id, state_at(context, urls.first()?).await.ok()?.1))
    };
    let states = futures::future::join_all(members.iter().map(ask)).await;
    let states: Vec<_> = states.into_iter().flatten().collect();
    for (id, state) in &states {
        let (own, first) = (name(members, *id), &states[0]);
        if state.max_learners != first.1.max_learners {
            return Err(Failure::error(format!(
                "--max-learners is {} on {own} and {} on {}; it must be equal on all members",
                state.max_learners,
                first.1.max_learners,
                name(members, first.0)
            )));
        }
        if !state
            .members
            .iter()
            .map(|it| it.id)
            .eq(members.iter().map(|it| it.id))
        {
            return Err(Failure::error(format!(
                "{own} lists other members than the cluster. If that lasts, its --max-learners was different: remove it, and \
                 add it again without data"
            )));
        }
    }
    Ok(())
}

/// Takes all steps, and prints and returns them. `advice` follows an error.
pub(super) async fn complete(
    context: &Context,
    client: &Client,
    members: &[Member],
    (voters, advice): (&[u64], &str),
) -> Result<Vec<SwitchStep>> {
    let mut taken = Vec::new();
    let (mut deadline, mut printed) = (Instant::now() + PATIENCE, String::new());
    loop {
        let error = match step(context, client, members, (voters, false)).await {
            Ok(steps) => match steps.into_iter().next() {
                None => {
                    context.say(format!(
                        "The voters are {}.",
                        names(members, voters.iter().copied())
                    ))?;
                    context.say("Remove --replica from their settings before their next start.")?;
                    return Ok(taken);
                }
                Some(step) => {
                    context.say(format!("{}.", describe(members, &step).1))?;
                    taken.push(step);
                    deadline = Instant::now() + PATIENCE;
                    continue;
                }
            },
            Err(error) => error,
        };
        let is_not_ready = error.is_aborted();
        // The leader or the members have changed, or a member was slow.
        let outdated = [
            Rejection::NotLeader,
            Rejection::LearnerNotReady,
            Rejection::MemberNotLearner,
            Rejection::LeaderTransferTimeout,
        ];
        let may_succeed = is_not_ready || error.is_transient() || outdated.into_iter().any(|it| error.is(it));
        let reason = reason(&error, "the leader");
        if !may_succeed || Instant::now() >= deadline {
            return Err(Failure::error(format!("{reason}\n{advice}")));
        }
        if is_not_ready && reason != printed {
            print_error!("Waiting: {reason}");
            printed = reason;
        }
        sleep(PAUSE).await;
    }
}

/// Sends a request to the leader, which need not be among the endpoints.
async fn step(
    context: &Context,
    client: &Client,
    members: &[Member],
    (voters, dry_run): (&[u64], bool),
) -> rpc_client::Result<Vec<SwitchStep>> {
    let status = client.status(StatusRequest {}).await?;
    let is_elsewhere =
        |it: &&Member| it.id == status.leader && status.header.is_some_and(|own| own.member_id != it.id);
    let leader = match members.iter().find(is_elsewhere) {
        None => client.clone(),
        Some(leader) => {
            Client::connect(Options {
                endpoints: leader.client_urls.clone(),
                ..context.options()
            })
            .await?
        }
    };
    let mut request = SwitchRequest::default();
    (request.voters, request.dry_run) = (voters.to_vec(), dry_run);
    let leader = leader.with_timeout(Some(STEP_TIMEOUT.max(context.timeout)));
    Ok(leader.switch(request).await?.steps)
}

/// Returns the text of a step before and after it is taken.
fn describe(members: &[Member], step: &SwitchStep) -> (String, String) {
    let name = name(members, step.member);
    match step.action() {
        Action::Promote => (format!("make {name} a voter"), format!("{name} votes")),
        Action::MoveLeader => (format!("make {name} the leader"), format!("{name} leads")),
        _ => (format!("make {name} a replica"), format!("{name} is a replica")),
    }
}
