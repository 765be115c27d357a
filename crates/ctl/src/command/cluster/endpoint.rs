//! `endpoint`: requests to individual members.

use super::alarm;
use super::sides::{self, Reached};
use crate::advice;
use crate::advice::reason;
use crate::context::{Context, Purpose};
use crate::exit::{Failure, Result};
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::{Format, Health, Report};
use clap::{Args, Subcommand};
use model::pb::quorate::console::v1::Finding;
use model::pb::quorate::console::v1::finding::Kind;
use model::sentences;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::{
    AlarmType, HashKvRequest, LeaseTimeToLiveRequest, MemberListRequest, RangeRequest, StatusRequest,
    StatusResponse,
};
use std::time::Duration;
use tokio::time::Instant;

const NO_COMMIT: &str = "failed to commit proposal: ";
const COMPARE_HISTORIES: &str = "Compare both sides with `quorateutl split-brain show --data-dir DIR` on the member's machine.\n\
    See docs/recover/split-brain.md#choose-a-side";

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "endpoint health",
        args: &[],
        examples: &[(
            "Check all members of the cluster",
            "quoratectl endpoint health --cluster",
        )],
    },
    Page {
        path: "endpoint status",
        args: &[],
        examples: &[
            (
                "Compare the members in a table",
                "quoratectl endpoint status --cluster -w table",
            ),
            (
                "Print all columns, regardless of the terminal's width",
                "quoratectl endpoint status --cluster -w table | less -S",
            ),
        ],
    },
    Page {
        path: "endpoint hashkv",
        args: &[],
        examples: &[(
            "Check that all members have the same data",
            "quoratectl endpoint hashkv --cluster --rev=1000",
        )],
    },
];

#[derive(Args, Debug)]
#[command(infer_subcommands = true)]
pub(crate) struct Flags {
    /// Query all members, not only those in --endpoints
    #[arg(long, global = true)]
    cluster: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand, Debug)]
enum Command {
    /// Check whether members can serve a linearizable read and have no alarms
    // Without the alias, `he` could also mean `help`, which etcdctl does not have here.
    #[command(alias = "he")]
    Health {
        #[arg(hide = true)]
        args: Vec<String>,
    },
    /// Show each member's version, database size, leader and Raft progress
    Status {
        #[arg(hide = true)]
        args: Vec<String>,
    },
    /// Show a hash of all keys and their history, which should match on all members
    Hashkv {
        #[arg(hide = true)]
        args: Vec<String>,
        /// Newest revision to include, 0 for all
        #[arg(long, default_value_t = 0, value_parser = parse_int)]
        rev: i64,
    },
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let endpoints = context.endpoints(flags.cluster).await?;
    match flags.command {
        Command::Health { .. } => health(context, endpoints).await,
        Command::Status { .. } => status(context, endpoints).await,
        Command::Hashkv { rev, .. } => hash_kv(context, endpoints, rev).await,
    }
}

async fn health(context: &Context, endpoints: Vec<String>) -> Result {
    let checks = endpoints.into_iter().map(|endpoint| check(context, endpoint));
    let (checked, reached): (Vec<Checked>, Vec<Option<Reached>>) =
        futures::future::join_all(checks).await.into_iter().unzip();
    let (found, problems): (Vec<Health>, Vec<Option<Problem>>) = checked.into_iter().unzip();
    context.print(Report::Health(&found))?;
    if context.printer.format == Format::Simple {
        for (health, problem) in found.iter().zip(&problems) {
            let cause = match problem {
                None => continue,
                Some(Problem::SplitBrain(report)) => report.clone(),
                Some(Problem::Request(error) | Problem::Connection(error)) => {
                    format!("{NO_COMMIT}{}", reason(error))
                }
                Some(Problem::Other(text)) => format!("{NO_COMMIT}{text}"),
            };
            print_error!("{} is unhealthy: {cause}", health.endpoint);
        }
    }
    warn_of_sides(reached.into_iter().flatten().collect()).await;
    let problems = Vec::from_iter(problems.into_iter().flatten());
    let advice = match problems.first() {
        None => return Ok(()),
        _ if problems
            .iter()
            .any(|problem| matches!(problem, Problem::SplitBrain(_))) =>
        {
            Some(COMPARE_HISTORIES)
        }
        Some(Problem::Request(error) | Problem::Connection(error)) => advice::find(context, error).await,
        Some(_) => None,
    };
    Err(Failure::error("unhealthy cluster").with_line(advice))
}

/// The reason why an endpoint is unhealthy.
enum Problem {
    Connection(rpc_client::Error),
    Request(rpc_client::Error),
    /// With the member's report.
    SplitBrain(String),
    Other(String),
}

/// An endpoint's line in the report, and the problem that it describes.
type Checked = (Health, Option<Problem>);

fn checked(endpoint: &str, took: Option<Duration>, problem: Option<Problem>) -> Checked {
    let error = match &problem {
        None => String::new(),
        Some(Problem::Connection(error)) => reason(error),
        Some(Problem::Request(error)) => error.to_string(),
        Some(Problem::SplitBrain(text) | Problem::Other(text)) => text.clone(),
    };
    let endpoint = endpoint.to_owned();
    (
        Health {
            endpoint,
            took,
            error,
        },
        problem,
    )
}

/// Only warns, because the endpoints may belong to several clusters on purpose.
async fn warn_of_sides(reached: Vec<Reached>) {
    if let Some(warning) = sides::warning(reached).await {
        print_error!("Warning: {warning}");
    }
}

/// Reads a key, which needs a quorum, and lists alarms.
async fn check(context: &Context, endpoint: String) -> (Checked, Option<Reached>) {
    let unreached = |problem| (checked(&endpoint, None, Some(problem)), None);
    let client = match context.client_at(&endpoint, Purpose::Any).await {
        Ok(Ok(client)) => client,
        Ok(Err(error)) => return unreached(Problem::Connection(error)),
        Err(failure) => {
            return unreached(match failure.request_error() {
                Some(error) => Problem::Request(error.clone()),
                None => Problem::Other(failure.message().to_owned()),
            });
        }
    };
    let begin = Instant::now();
    let request = RangeRequest {
        key: "health".into(),
        ..Default::default()
    };
    let mut response = ignore_denial(client.range(request).await);
    let is_learner = matches!(&response, Err(error) if error.is(model::Rejection::NotSupportedForLearner));
    if is_learner {
        // This also waits until the member has caught up with a quorum.
        response = ignore_denial(client.member_list(MemberListRequest { linearizable: true }).await);
    }
    let took = Some(begin.elapsed());
    let mut status = StatusResponse::default();
    let findings = findings(&client).await;
    // A read needs no connection from the member to the leader. This query does, like a renewal.
    if response.is_ok() && !is_learner && findings.iter().any(|it| it.kind() == Kind::BrokenLink) {
        let request = LeaseTimeToLiveRequest { id: 1, keys: false };
        response = ignore_denial(client.lease_time_to_live(request).await);
    }
    let stall = own_problems(&findings, &endpoint);
    let problem = match response {
        Err(error) => Some(Problem::Request(error)),
        _ if !stall.is_empty() => Some(Problem::Other(stall)),
        _ => match alarms(&client, is_learner).await {
            Err(_) => Some(Problem::Other("Unable to fetch the alarm list".to_owned())),
            Ok(alarms) if alarms.is_empty() => {
                // A user who may not read the status still gets the other checks.
                status = client.status(StatusRequest {}).await.unwrap_or_default();
                split_brain(&findings, &status.errors, &endpoint).map(Problem::SplitBrain)
            }
            Ok(alarms) => {
                let name = |alarm: &AlarmType| match alarm {
                    AlarmType::Nospace => "NOSPACE ",
                    AlarmType::Corrupt => "CORRUPT ",
                    AlarmType::None => "UNKNOWN ",
                };
                let names: String = alarms.iter().map(name).collect();
                Some(Problem::Other(format!("Active Alarm(s): {names}")))
            }
        },
    };
    (
        checked(&endpoint, took, problem),
        Some(Reached {
            endpoint,
            client,
            status,
        }),
    )
}

/// A permission error comes after the quorum has agreed, so the member is healthy.
fn ignore_denial<T>(response: rpc_client::Result<T>) -> rpc_client::Result<()> {
    match response {
        Err(error) if !error.is(model::Rejection::PermissionDenied) => Err(error),
        _ => Ok(()),
    }
}

/// Returns the active alarms. Listing them is a proposal, so those of a learner come from its findings.
async fn alarms(client: &Client, is_learner: bool) -> rpc_client::Result<Vec<AlarmType>> {
    if !is_learner {
        let listed = alarm::list(client).await?.alarms;
        return Ok(listed.iter().map(|alarm| alarm.alarm()).collect());
    }
    let alarm = |finding: &Finding| match finding.kind() {
        Kind::StoreFull => Some(AlarmType::Nospace),
        Kind::DataDiffers => Some(AlarmType::Corrupt),
        _ => None,
    };
    Ok(client.findings().await?.iter().filter_map(alarm).collect())
}

/// etcd has no such list, and a member that does not respond fails the other checks.
async fn findings(client: &Client) -> Vec<Finding> {
    const PATIENCE: Duration = Duration::from_secs(1);
    let found = tokio::time::timeout(PATIENCE, client.findings()).await;
    found.into_iter().flatten().flatten().collect()
}

async fn warn_of_settings(member: &Reached) {
    for finding in findings(&member.client).await {
        if finding.kind() == Kind::Settings && !member.status.errors.contains(&finding.detail) {
            let detail = crate::print::console::printable(finding.detail.as_bytes());
            print_error!("Warning: {} reports a problem: {detail}", member.endpoint);
        }
    }
}

/// Returns the member's report of a hung disk, or an empty text. Prints its other problems as warnings.
fn own_problems(findings: &[Finding], endpoint: &str) -> String {
    let mut stall = String::new();
    for finding in findings {
        let detail = crate::print::console::printable(finding.detail.as_bytes());
        match finding.kind() {
            Kind::StalledLog => stall = detail,
            // The other checks report these.
            Kind::NoLeader | Kind::StoreFull | Kind::DataDiffers | Kind::SplitBrain | Kind::DivergedPeer => {}
            _ => print_error!("Warning: {endpoint} reports a problem: {detail}"),
        }
    }
    stall
}

/// Returns the member's report of a split brain. Another history that takes no writes is only a warning, because liveness
/// probes run this command. `errors` are those of the status, for members that send no findings.
fn split_brain(findings: &[Finding], errors: &[String], endpoint: &str) -> Option<String> {
    let typed = findings
        .iter()
        .find(|finding| matches!(finding.kind(), Kind::SplitBrain | Kind::DivergedPeer));
    let (report, is_split_brain) = match typed {
        Some(finding) => (&finding.detail, finding.kind() == Kind::SplitBrain),
        None => {
            let error = errors
                .iter()
                .find(|error| sentences::reports_other_history(error))?;
            (error, sentences::reports_split_brain(error))
        }
    };
    let report = crate::print::console::printable(report.as_bytes());
    if !is_split_brain {
        print_error!("Warning: {endpoint} reports that {report}");
    }
    is_split_brain.then_some(report)
}

/// Returns the status of one endpoint, and the connection to it. The inner error concerns only this endpoint.
pub(crate) async fn status_at(
    context: &Context,
    endpoint: &str,
) -> Result<rpc_client::Result<(Client, StatusResponse)>> {
    Ok(match context.client_at(endpoint, Purpose::Status).await? {
        Ok(client) => client
            .status(StatusRequest {})
            .await
            .map(|status| (client, status)),
        Err(error) => Err(error),
    })
}

async fn status(context: &Context, endpoints: Vec<String>) -> Result {
    let mut found = Vec::new();
    let mut reached = Vec::new();
    let mut failed = false;
    // At once, so that the time limits of members that hang do not add up.
    let asked = endpoints.iter().map(|endpoint| status_at(context, endpoint));
    let statuses = futures::future::try_join_all(asked).await?;
    for (endpoint, status) in endpoints.into_iter().zip(statuses) {
        match status {
            Ok((client, status)) => {
                found.push((endpoint.clone(), status.clone()));
                reached.push(Reached {
                    endpoint,
                    client,
                    status,
                });
            }
            Err(error) => {
                print_error!(
                    "Failed to get the status of endpoint {endpoint} ({})",
                    reason(&error)
                );
                if let Some(advice) = advice::of_endpoint(&error) {
                    print_error!("{advice}");
                } else if !failed && advice::lacks_tls(context).await {
                    print_error!("{}", advice::EXPECTS_TLS);
                }
                failed = true;
            }
        }
    }
    context.print(Report::Status(&found))?;
    // A member that runs alone by mistake has no error in its status.
    let leaders = reached.iter().filter(|member| {
        member
            .status
            .header
            .is_some_and(|header| header.member_id == member.status.leader)
    });
    futures::future::join_all(leaders.map(warn_of_settings)).await;
    warn_of_sides(reached).await;
    match failed {
        true => Err(Failure::silent(1)),
        false => Ok(()),
    }
}

async fn hash_kv(context: &Context, endpoints: Vec<String>, revision: i64) -> Result {
    let mut found = Vec::new();
    let mut failure = Ok(());
    for endpoint in endpoints {
        let hash = match context.client_at(&endpoint, Purpose::Any).await? {
            Ok(client) => client.hash_kv(HashKvRequest { revision }).await,
            Err(error) => Err(error),
        };
        match hash {
            Ok(hash) => found.push((endpoint, hash)),
            Err(error) => {
                print_error!(
                    "Failed to get the hash of endpoint {endpoint} ({})",
                    reason(&error)
                );
                failure = Err(error.into());
            }
        }
    }
    context.print(Report::HashKv(&found))?;
    failure
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_split_brain_is_recognized_by_its_kind_in_any_words() {
        let report = |kind: Kind| split_brain(&[kind.found("two sides")], &[], "a");
        assert_eq!(report(Kind::SplitBrain).as_deref(), Some("two sides"));
        assert_eq!(report(Kind::DivergedPeer), None);
    }

    #[test]
    fn a_problem_of_the_backup_does_not_hide_a_split_brain() {
        let errors = [
            "another history was written to it".to_owned(),
            sentences::other_history("b", true),
        ];
        assert_eq!(split_brain(&[], &errors, "a").as_ref(), Some(&errors[1]));
    }
}
