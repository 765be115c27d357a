//! `locks`

use crate::command::args::optional_prefix;
use crate::command::attribution::{self, if_supported};
use crate::command::console;
use crate::context::Context;
use crate::exit::Result;
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::attribution::{is_blocker, is_confirmed, locks};
use crate::print::console::json;
use crate::print::{Format, Summary};
use crate::web::Plain;
use clap::Args;
use rpc_client::pb::quorate::console::v1::{LockQueue, LocksRequest, LocksResponse};
use std::ffi::OsString;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "locks",
    args: &[(
        "[PREFIX]",
        "Show only the locks and elections whose names start with it",
    )],
    examples: &[
        ("List all locks and elections", "quoratectl locks"),
        (
            "See who holds a lock, and who is waiting for it",
            "quoratectl locks nightly",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Maximum number of locks and elections
    #[arg(long, default_value_t = 100, value_parser = parse_int)]
    limit: i64,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let prefix = optional_prefix(&flags.args, "locks")?;
    let limit = flags.limit.max(1);
    let client = console::client(context).await?;
    let mut whole = LocksResponse::default();
    loop {
        let request = LocksRequest {
            prefix: prefix.clone(),
            limit: limit - whole.locks.len() as i64,
            cursor: whole.cursor,
            ..Default::default()
        };
        let part = match if_supported(client.locks(request.clone()).await)? {
            Some(part) => part,
            None => {
                Plain::new(client.clone(), context.options())
                    .locks(request)
                    .await?
            }
        };
        whole.header = part.header;
        whole.cursor = part.cursor;
        whole.restricted |= part.restricted;
        whole.locks.extend(part.locks);
        if whole.cursor.is_empty() || whole.locks.len() as i64 >= limit {
            break;
        }
    }
    let claims = whole.locks.iter().flat_map(|lock| &lock.claims);
    let keys: Vec<_> = claims.map(|claim| claim.key.clone()).collect();
    let owners = attribution::owners(&client, &[], &keys).await?;
    let is_supported = owners.is_some();
    let owners = owners.unwrap_or_default();
    if context.printer.format == Format::Json {
        let (whole, owners) = (json("LocksResponse", &whole)?, json("OwnersResponse", &owners)?);
        context.summarize(Summary::data(whole.with_field("owners", &owners)?))?;
    } else {
        console::print(context, "LocksResponse", &whole, || {
            Ok(locks(&whole.locks, &owners))
        })?;
    }
    let is_blocked = |lock: &LockQueue| lock.claims.iter().any(|entry| is_blocker(lock, entry));
    if !whole.locks.iter().all(is_confirmed) {
        print_error!(
            "Keys whose state is unknown belong to an election or to a service: no member remembers how they were created. \
             In an election, the first key is the leader."
        );
    }
    if whole.locks.iter().any(|lock| lock.is_partial) {
        print_error!("To see who holds a lock, you need to be able to read all keys below its name.");
    }
    if whole
        .locks
        .iter()
        .any(|lock| is_confirmed(lock) && is_blocked(lock))
    {
        print_error!(
            "A client waits for every older key below NAME/. Give a blocked lock a name that has no other keys below it."
        );
    }
    attribution::note(&client, is_supported, &owners.missing_members).await;
    console::note(whole.restricted, !whole.cursor.is_empty());
    Ok(())
}
