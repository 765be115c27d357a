//! `lease`

use crate::command::args::{number_error, single};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use crate::output::print_line;
use crate::print::{Format, Report};
use clap::Subcommand;
use client::pb::etcdserverpb::{
    LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
/// Documentation of the command.
pub const PAGES: &[Page] = &[
    Page {
        path: "lease grant",
        args: &[("TTL", "Lifetime in seconds, unless the lease is renewed")],
        examples: &[(
            "Write a key that disappears after a minute",
            "quoratectl lease grant 60\nquoratectl put --lease=32695410dcc0ca06 session alive",
        )],
    },
    Page {
        path: "lease revoke",
        args: &[("LEASE", "ID of the lease, as printed by lease grant")],
        examples: &[(
            "Delete all keys of a lease at once",
            "quoratectl lease revoke 32695410dcc0ca06",
        )],
    },
    Page {
        path: "lease timetolive",
        args: &[("LEASE", "ID of the lease, as printed by lease grant")],
        examples: &[(
            "Show the remaining time and the keys of a lease",
            "quoratectl lease timetolive --keys 32695410dcc0ca06",
        )],
    },
    Page {
        path: "lease list",
        args: &[],
        examples: &[("List the IDs of all leases", "quoratectl lease list")],
    },
    Page {
        path: "lease keep-alive",
        args: &[("LEASE", "ID of the lease, as printed by lease grant")],
        examples: &[(
            "Renew a lease until Ctrl-C",
            "quoratectl lease keep-alive 32695410dcc0ca06",
        )],
    },
];

const NOT_FOUND: &str = "etcdserver: requested lease not found";

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Grant a lease
    Grant { args: Vec<String> },
    /// Revoke a lease and delete its keys
    Revoke { args: Vec<String> },
    /// Show the remaining time of a lease
    Timetolive {
        args: Vec<String>,
        /// Print the keys that are attached to the lease
        #[arg(long)]
        keys: bool,
    },
    /// List all leases
    List {
        #[arg(hide = true)]
        args: Vec<String>,
    },
    /// Renew a lease until interrupted
    KeepAlive {
        args: Vec<String>,
        /// Renew the lease once and exit
        #[arg(long)]
        once: bool,
    },
}

pub async fn run(context: &Context, command: Command) -> Result {
    match command {
        Command::Grant { args } => {
            let ttl = single(&args, "lease grant command needs TTL argument")?;
            let ttl = ttl.parse::<i64>().map_err(|error| {
                let reason = number_error("ParseInt", ttl, error.kind());
                Failure::arguments(format!("bad TTL ({reason})"))
            })?;
            let request = LeaseGrantRequest { ttl, id: 0 };
            let response = context.client().await?.lease_grant(request).await;
            let response =
                response.map_err(|error| Failure::error(format!("failed to grant lease ({error})")))?;
            context.print(Report::Grant(&response))
        }
        Command::Revoke { args } => {
            let id = lease_id(single(&args, "lease revoke command needs 1 argument")?)?;
            let response = context
                .client()
                .await?
                .lease_revoke(LeaseRevokeRequest { id })
                .await;
            let response =
                response.map_err(|error| Failure::error(format!("failed to revoke lease ({error})")))?;
            context.print(Report::Revoke(id, &response))
        }
        Command::Timetolive { args, keys } => {
            let id = single(&args, "lease timetolive command needs lease ID as argument")?;
            let request = LeaseTimeToLiveRequest {
                id: lease_id(id)?,
                keys,
            };
            let client = connect(context).await?;
            let response = client
                .lease_time_to_live(request)
                .await
                .map_err(Failure::connection)?;
            context.print(Report::TimeToLive(&response, keys))
        }
        Command::List { .. } => {
            let client = connect(context).await?;
            let response = client
                .lease_leases(LeaseLeasesRequest {})
                .await
                .map_err(Failure::connection)?;
            context.print(Report::Leases(&response))
        }
        Command::KeepAlive { args, once } => {
            let id = lease_id(single(
                &args,
                "lease keep-alive command needs lease ID as argument",
            )?)?;
            keep_alive(context, id, once).await
        }
    }
}

/// Connects for a command that has no timeout. etcdctl reports each of its errors as a bad connection.
async fn connect(context: &Context) -> Result<client::Client> {
    let connected = context.client_without_timeout().await;
    connected.map_err(Failure::into_connection)
}

async fn keep_alive(context: &Context, id: i64, once: bool) -> Result {
    let client = connect(context).await?;
    if once {
        let response = client.keep_alive_once(id).await.map_err(Failure::connection)?;
        if response.ttl <= 0 {
            return Err(Failure::connection(NOT_FOUND));
        }
        return context.print(Report::KeepAlive(&response));
    }
    let mut renewals = client.keep_alive(id);
    let mut was_renewed = false;
    while let Some(response) = renewals.next().await.map_err(Failure::connection)? {
        was_renewed = true;
        context.print(Report::KeepAlive(&response))?;
    }
    if context.printer.format == Format::Simple {
        print_line(format!("lease {id:016x} expired or revoked."))?;
    }
    // As in etcdctl, the end of a lease that existed is the normal end of the command.
    match was_renewed {
        true => Ok(()),
        false => Err(Failure::connection(NOT_FOUND)),
    }
}

fn lease_id(text: &str) -> Result<i64> {
    i64::from_str_radix(text, 16).map_err(|error| {
        let reason = number_error("ParseInt", text, error.kind());
        Failure::arguments(format!("bad lease ID arg ({reason}), expecting ID in Hex"))
    })
}
