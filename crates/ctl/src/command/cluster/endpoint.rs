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
use client::Client;
use client::pb::etcdserverpb::{AlarmType, HashKvRequest, RangeRequest, StatusRequest, StatusResponse};
use model::pb::quorate::console::v1::Finding;
use model::pb::quorate::console::v1::finding::Kind;
use tokio::time::Instant;

/// Beginning of the error in the status of a member that takes writes beside another history.
const SPLIT_BRAIN: &str = "split brain: ";
const COMPARE_HISTORIES: &str = "Compare both sides with `quorateutl split-brain show --data-dir DIR` on the member's machine.\n\
    See docs/split-brain.md#choose-a-side";

/// Documentation of the command.
pub const PAGES: &[Page] = &[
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
pub struct Flags {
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

pub async fn run(context: &Context, flags: Flags) -> Result {
    let endpoints = context.endpoints(flags.cluster).await?;
    match flags.command {
        Command::Health { .. } => health(context, endpoints).await,
        Command::Status { .. } => status(context, endpoints).await,
        Command::Hashkv { rev, .. } => hash_kv(context, endpoints, rev).await,
    }
}

async fn health(context: &Context, endpoints: Vec<String>) -> Result {
    let checks = endpoints.into_iter().map(|endpoint| check(context, endpoint));
    let (found, reached): (Vec<Health>, Vec<Option<Reached>>) =
        futures::future::join_all(checks).await.into_iter().unzip();
    context.print(Report::Health(&found))?;
    let unhealthy = found.iter().filter(|health| !health.error.is_empty());
    if context.printer.format == Format::Simple {
        for health in unhealthy.clone() {
            let cause = if health.error.starts_with(SPLIT_BRAIN) {
                ""
            } else {
                "failed to commit proposal: "
            };
            print_error!(
                "{} is unhealthy: {cause}{}",
                health.endpoint,
                advice::without_transport_errors(&health.error)
            );
        }
    }
    warn_of_sides(reached.into_iter().flatten().collect()).await;
    let Some(first) = unhealthy.clone().next() else {
        return Ok(());
    };
    if unhealthy
        .clone()
        .any(|health| health.error.starts_with(SPLIT_BRAIN))
    {
        return Err(Failure::error(format!("unhealthy cluster\n{COMPARE_HISTORIES}")));
    }
    Err(Failure::error(match advice::find(context, &first.error).await {
        Some(advice) => format!("unhealthy cluster\n{advice}"),
        None => "unhealthy cluster".to_owned(),
    }))
}

/// Only warns, because the endpoints may belong to several clusters on purpose.
async fn warn_of_sides(reached: Vec<Reached>) {
    if let Some(warning) = sides::warning(reached).await {
        print_error!("Warning: {warning}");
    }
}

/// Reads a key, which needs a quorum, and lists alarms.
async fn check(context: &Context, endpoint: String) -> (Health, Option<Reached>) {
    let unhealthy = |error| Health {
        endpoint: endpoint.clone(),
        took: None,
        error,
    };
    let client = match context.client_at(&endpoint, Purpose::Any).await {
        Ok(Ok(client)) => client,
        Ok(Err(error)) => return (unhealthy(reason(&error)), None),
        Err(failure) => return (unhealthy(failure.message.unwrap_or_default()), None),
    };
    let begin = Instant::now();
    let request = RangeRequest {
        key: "health".into(),
        ..Default::default()
    };
    let response = client.range(request).await;
    let took = Some(begin.elapsed());
    let mut status = StatusResponse::default();
    let stall = own_problems(&client, &endpoint).await;
    let error = match response {
        // A permission error comes after the quorum has agreed, so the member is healthy.
        Err(error) if !error.is(model::Rejection::PermissionDenied) => error.to_string(),
        _ if !stall.is_empty() => stall,
        _ => match alarm::list(&client).await {
            Err(_) => "Unable to fetch the alarm list".to_owned(),
            Ok(response) if response.alarms.is_empty() => {
                // A user who may not read the status still gets the other checks.
                status = client.status(StatusRequest {}).await.unwrap_or_default();
                split_brain(&status.errors, &endpoint)
            }
            Ok(response) => {
                let name = |alarm: &client::pb::etcdserverpb::AlarmMember| match alarm.alarm() {
                    AlarmType::Nospace => "NOSPACE ",
                    AlarmType::Corrupt => "CORRUPT ",
                    AlarmType::None => "UNKNOWN ",
                };
                let names: String = response.alarms.iter().map(name).collect();
                format!("Active Alarm(s): {names}")
            }
        },
    };
    let health = Health {
        endpoint: endpoint.clone(),
        took,
        error,
    };
    (
        health,
        Some(Reached {
            endpoint,
            client,
            status,
        }),
    )
}

/// etcd has no such list, and a member that does not respond fails the other checks.
async fn findings(client: &Client) -> Vec<Finding> {
    const PATIENCE: std::time::Duration = std::time::Duration::from_secs(1);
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
async fn own_problems(client: &Client, endpoint: &str) -> String {
    let mut stall = String::new();
    for finding in findings(client).await {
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

/// Returns the member's report of a split brain, or an empty text. Another history that takes no writes is only a warning,
/// because liveness probes run this command.
fn split_brain(errors: &[String], endpoint: &str) -> String {
    let report = errors.iter().find(|error| error.contains("another history"));
    let report = report.map_or_else(String::new, |report| {
        crate::print::console::printable(report.as_bytes())
    });
    if report.is_empty() || report.starts_with(SPLIT_BRAIN) {
        return report;
    }
    print_error!("Warning: {endpoint} reports that {report}");
    String::new()
}

/// Returns the status of one endpoint, and the connection to it. The inner error concerns only this endpoint.
pub async fn status_at(
    context: &Context,
    endpoint: &str,
) -> Result<client::Result<(Client, StatusResponse)>> {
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
