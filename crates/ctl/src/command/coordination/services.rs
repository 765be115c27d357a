//! `services`

use crate::command::args::optional_prefix;
use crate::command::attribution::{self, if_supported};
use crate::command::console;
use crate::context::Context;
use crate::exit::Result;
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::attribution::{events, instances, is_claim, may_be_candidate, services};
use crate::web::Plain;
use clap::Args;
use rpc_client::pb::quorate::attribution::v1::{LeasedKeysRequest, LeasedKeysResponse};
use std::ffi::OsString;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "services",
    args: &[(
        "[PREFIX]",
        "Prefix of a service. Each leased key under it is an instance",
    )],
    examples: &[
        ("Count the instances of every service", "quoratectl services"),
        (
            "List the live instances of a service",
            "quoratectl services services/web/",
        ),
        (
            "See which instances came and went",
            "quoratectl services --events services/web/",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Show recent arrivals and departures instead, newest first
    #[arg(long)]
    events: bool,
    /// Maximum number of instances or events
    #[arg(long, default_value_t = 10_000, value_parser = parse_int)]
    limit: i64,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let prefix = optional_prefix(&flags.args, "services")?;
    let limit = flags.limit.max(1);
    let client = console::client(context).await?;
    let mut whole = LeasedKeysResponse::default();
    let mut is_supported = true;
    loop {
        let request = LeasedKeysRequest {
            prefix: prefix.clone(),
            limit: limit - whole.keys.len() as i64,
            cursor: whole.cursor,
            ..Default::default()
        };
        let mut part = match if_supported(client.leased_keys(request.clone()).await)? {
            Some(part) => part,
            None if flags.events => {
                return Err(attribution::unsupported(
                    "`quoratectl watch --prefix` shows changes as they happen",
                ));
            }
            None => {
                is_supported = false;
                Plain::new(client.clone(), context.options())
                    .leased_keys(request)
                    .await?
            }
        };
        part.keys.retain(|key| !is_claim(key));
        whole.header = part.header;
        whole.cursor = part.cursor;
        whole.time_ms = part.time_ms;
        whole.restricted |= part.restricted;
        whole.keys.extend(part.keys);
        whole.events.extend(part.events);
        attribution::add_missing(&mut whole.missing_members, part.missing_members);
        if flags.events || whole.cursor.is_empty() || whole.keys.len() as i64 >= limit {
            break;
        }
    }
    let has_more = if flags.events {
        whole.events.len() as i64 > limit
    } else {
        !whole.cursor.is_empty()
    };
    whole.events.truncate(limit as usize);
    console::print(context, "LeasedKeysResponse", &whole, || {
        Ok(if flags.events {
            events(&whole.events)
        } else if flags.args.is_empty() {
            services(&whole.keys)
        } else {
            instances(&whole)
        })
    })?;
    if !flags.events && !flags.args.is_empty() {
        if whole.keys.iter().any(may_be_candidate) {
            print_error!(
                "Keys that are named after their lease may be the candidates of an election: no member remembers how they \
                 were created."
            );
        }
        attribution::note(&client, is_supported, &whole.missing_members).await;
    }
    console::note(whole.restricted, has_more);
    Ok(())
}
