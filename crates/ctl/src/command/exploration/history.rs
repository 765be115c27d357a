//! `history`

use crate::command::args::{single, to_bytes};
use crate::command::console;
use crate::context::Context;
use crate::exit::Result;
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::console::timed_change;
use clap::Args;
use client::pb::quorate::console::v1::{HistoryRequest, HistoryResponse};
use futures::StreamExt;
use std::ffi::OsString;
use std::io::IsTerminal;

/// Documentation of the command.
pub const PAGES: &[Page] = &[Page {
    path: "history",
    args: &[("KEY", "Key whose changes to show, newest first")],
    examples: &[
        (
            "See who changed what in a configuration",
            "quoratectl history config/web",
        ),
        (
            "List the latest changes below config/, without values",
            "quoratectl history --prefix --keys-only config/",
        ),
    ],
}];

#[derive(Args, Debug)]
pub struct Flags {
    args: Vec<OsString>,
    /// Show the changes of all keys that begin with KEY
    #[arg(long)]
    prefix: bool,
    /// Leave out the values
    #[arg(long)]
    keys_only: bool,
    /// Show approximate times, also if the output is not a terminal
    #[arg(long)]
    times: bool,
    /// Oldest revision to show
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    min_rev: i64,
    /// Newest revision to show, 0 for the latest
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    max_rev: i64,
    /// Largest number of changes
    #[arg(long, default_value_t = 100, value_parser = parse_int)]
    limit: i64,
}

pub async fn run(context: &Context, flags: Flags) -> Result {
    let key = single(&flags.args, "history command needs one argument as key")?;
    let request = HistoryRequest {
        key: to_bytes(key),
        prefix: flags.prefix,
        min_revision: flags.min_rev.max(0),
        max_revision: flags.max_rev.max(0),
        limit: flags.limit.max(1),
        keys_only: flags.keys_only,
        decode: !flags.keys_only,
        ..Default::default()
    };
    let client = console::client(context).await?;
    let mut whole = HistoryResponse::default();
    loop {
        let next = HistoryRequest {
            cursor: whole.cursor.clone(),
            limit: request.limit - whole.changes.len() as i64,
            ..request.clone()
        };
        let mut responses = client.history(next).await.map_err(console::failure)?;
        while let Some(response) = responses.next().await {
            let response = response.map_err(|status| console::failure(status.into()))?;
            whole.changes.extend(response.changes);
            whole.times.extend(response.times);
            (whole.header, whole.cursor) = (response.header, response.cursor);
            whole.compact_revision = response.compact_revision;
            whole.restricted |= response.restricted;
        }
        if whole.cursor.is_empty() || whole.changes.len() as i64 >= request.limit {
            break;
        }
    }
    console::print(context, "HistoryResponse", &whole, || {
        let has_times = flags.times || std::io::stdout().is_terminal();
        let times = if has_times { &whole.times[..] } else { &[] };
        whole
            .changes
            .iter()
            .map(|change| timed_change(change, times))
            .collect()
    })?;
    console::note(whole.restricted, !whole.cursor.is_empty());
    if whole.compact_revision > 0 && whole.cursor.is_empty() {
        print_error!(
            "Older changes were compacted up to revision {}.",
            whole.compact_revision
        );
    }
    Ok(())
}
