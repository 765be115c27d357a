//! `lease`

use crate::command::args::{number_error, single};
use crate::command::{attribution, console};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::grammar::{TTL_FORMS, ttl_with_unit};
use crate::manual::Page;
use crate::print::{self, Format, Report};
use clap::Subcommand;
use rpc_client::pb::etcdserverpb::{
    LeaseGrantRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "lease grant",
        args: &[(
            "TTL",
            "Time until the lease expires unless it is renewed, in seconds or with a unit",
        )],
        examples: &[(
            "Write a key that disappears after a minute",
            "quoratectl lease grant 60\nquoratectl put --lease=32695410dcc0ca06 session alive",
        )],
    },
    Page {
        path: "lease revoke",
        args: &[("LEASE", "Lease ID, as printed by lease grant")],
        examples: &[(
            "Revoke a lease, which deletes its keys",
            "quoratectl lease revoke 32695410dcc0ca06",
        )],
    },
    Page {
        path: "lease timetolive",
        args: &[("LEASE", "Lease ID, as printed by lease grant")],
        examples: &[(
            "Show a lease's remaining TTL and its keys",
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
        args: &[("LEASE", "Lease ID, as printed by lease grant")],
        examples: &[(
            "Renew a lease until Ctrl-C",
            "quoratectl lease keep-alive 32695410dcc0ca06",
        )],
    },
    Page {
        path: "lease owners",
        args: &[("[LEASE]", "Lease ID. All leases if omitted")],
        examples: &[(
            "See who is keeping a lease alive",
            "quoratectl lease owners 32695410dcc0ca06",
        )],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Grant a lease
    Grant { args: Vec<String> },
    /// Revoke a lease and delete its keys
    Revoke { args: Vec<String> },
    /// Show a lease's remaining TTL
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
    /// Renew a lease until interrupted. To outlast outages, use quoratectl register
    KeepAlive {
        args: Vec<String>,
        /// Renew the lease once and exit
        #[arg(long)]
        once: bool,
    },
    /// Show who last renewed or granted each lease
    #[command(hide = true)]
    Owners { args: Vec<String> },
}

impl Command {
    pub(crate) fn formats(&self) -> &'static [Format] {
        match self {
            Command::Owners { .. } => Format::OF_NESTED,
            _ => Format::OF_RESPONSE,
        }
    }

    pub(crate) fn is_write(&self) -> bool {
        !matches!(
            self,
            Command::List { .. }
                | Command::Timetolive { .. }
                | Command::Owners { .. }
                | Command::KeepAlive { .. }
        )
    }
}

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    match command {
        Command::Grant { args } => {
            let ttl = single(&args, "lease grant command needs TTL argument")?;
            let ttl = ttl.parse::<i64>().or_else(|error| {
                let reason = number_error("ParseInt", ttl, error.kind());
                ttl_with_unit(ttl)
                    .ok_or_else(|| Failure::arguments(format!("bad TTL ({reason})\n{TTL_FORMS}")))
            })?;
            let request = LeaseGrantRequest { ttl, id: 0 };
            let response = context.client().await?.lease_grant(request).await;
            let response = response
                .map_err(|error| Failure::error(format!("failed to grant lease ({error})")).because(error))?;
            context.print(Report::Grant(&response))
        }
        Command::Revoke { args } => {
            let id = lease_id(single(&args, "lease revoke command needs 1 argument")?)?;
            let response = context
                .client()
                .await?
                .lease_revoke(LeaseRevokeRequest { id })
                .await;
            let response = response.map_err(|error| {
                Failure::error(format!("failed to revoke lease ({error})")).because(error)
            })?;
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
                .map_err(Failure::of_connection)?;
            context.print(Report::TimeToLive(&response, keys))
        }
        Command::List { .. } => {
            let client = connect(context).await?;
            let response = client
                .lease_leases(LeaseLeasesRequest {})
                .await
                .map_err(Failure::of_connection)?;
            context.print(Report::Leases(&response))
        }
        Command::KeepAlive { args, once } => {
            let id = lease_id(single(
                &args,
                "lease keep-alive command needs lease ID as argument",
            )?)?;
            keep_alive(context, id, once).await
        }
        Command::Owners { args } => owners(context, &args).await,
    }
}

async fn owners(context: &Context, args: &[String]) -> Result {
    let id = match args {
        [] => None,
        _ => Some(lease_id(single(
            args,
            "lease owners command accepts one lease ID",
        )?)?),
    };
    let client = console::client(context).await?;
    let mut ids = Vec::from_iter(id);
    if id.is_none() {
        let all = client
            .lease_leases(LeaseLeasesRequest {})
            .await
            .map_err(console::failure)?;
        ids.extend(all.leases.iter().map(|lease| lease.id));
        ids.sort_unstable();
    }
    let Some(owners) = attribution::owners(&client, &ids, &[]).await? else {
        return Err(attribution::unsupported(
            "`quoratectl lease timetolive --keys` shows a lease's keys",
        ));
    };
    if id.is_some() && owners.leases.is_empty() {
        return Err(Failure::error(
            "the lease does not exist, or you may not read its keys",
        ));
    }
    console::print(context, "OwnersResponse", &owners, || {
        Ok(print::attribution::leases(&owners.leases))
    })?;
    attribution::note(&client, true, &owners.missing_members).await;
    Ok(())
}

/// Connects for a command that has no timeout. etcdctl reports each of its errors as a bad connection.
async fn connect(context: &Context) -> Result<rpc_client::Client> {
    let connected = context.client_without_timeout().await;
    connected.map_err(Failure::into_connection)
}

async fn keep_alive(context: &Context, id: i64, once: bool) -> Result {
    let client = match once && context.timeout_given {
        true => context.client().await.map_err(Failure::into_connection)?,
        false => connect(context).await?,
    };
    if once {
        let response = client.keep_alive_once(id).await.map_err(Failure::of_connection)?;
        if response.ttl <= 0 {
            return Err(Failure::connection(model::Rejection::LeaseNotFound));
        }
        return context.print(Report::KeepAlive(&response));
    }
    let mut renewals = client.keep_alive(id);
    let mut was_renewed = false;
    while let Some(response) = renewals.next().await.map_err(Failure::of_connection)? {
        was_renewed = true;
        context.print(Report::KeepAlive(&response))?;
    }
    context.say(format!("lease {id:016x} expired or revoked."))?;
    match was_renewed {
        true => Err(Failure::error("the lease is lost, and its keys with it")),
        false => Err(Failure::connection(model::Rejection::LeaseNotFound)),
    }
}

fn lease_id(text: &str) -> Result<i64> {
    i64::from_str_radix(text, 16).map_err(|error| {
        let reason = number_error("ParseInt", text, error.kind());
        Failure::arguments(format!("bad lease ID arg ({reason}), expecting ID in Hex"))
    })
}
