//! `history`

use crate::command::args::{single, to_bytes};
use crate::command::attribution::{REQUIREMENT, batches, if_supported};
use crate::command::console;
use crate::command::member_names::MemberNames;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::attribution::author;
use crate::print::console::{json, timed_change};
use crate::print::{Format, Summary};
use clap::Args;
use futures::StreamExt;
use rpc_client::pb::quorate::attribution::v1::{
    Author, AuthorsRequest, AuthorsResponse, KeyRevision, WatchersRequest,
};
use rpc_client::pb::quorate::console::v1::{Change, HistoryRequest, HistoryResponse, RevisionTime};
use rpc_client::{Client, kv};
use std::ffi::OsString;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "history",
    args: &[("KEY", "Key whose changes to show, newest first")],
    examples: &[
        (
            "See who changed a setting, and when",
            "quoratectl history --users config/web",
        ),
        (
            "See whether the latest change has reached the services",
            "quoratectl history --watchers config/web",
        ),
        (
            "List the latest changes under config/, without values",
            "quoratectl history --prefix --keys-only config/",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Show changes to all keys that start with KEY
    #[arg(long)]
    prefix: bool,
    /// Omit values
    #[arg(long)]
    keys_only: bool,
    /// Show approximate times (the default on a terminal)
    #[arg(long)]
    times: bool,
    /// Show who made each change and when (the default on a terminal)
    #[arg(long)]
    users: bool,
    /// Show who watches the key instead, and whether its latest change has been sent to them
    #[arg(long)]
    watchers: bool,
    /// Oldest revision to show
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    min_rev: i64,
    /// Newest revision to show, 0 for the latest
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    max_rev: i64,
    /// Maximum number of changes
    #[arg(long, default_value_t = 100, value_parser = parse_int)]
    limit: i64,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let key = single(&flags.args, "history command needs one argument as key")?;
    if flags.watchers {
        return watchers(context, key, flags.prefix).await;
    }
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
    let is_terminal = crate::output::is_terminal();
    let is_json = context.printer.format == Format::Json;
    let mut authors = None;
    if flags.users || is_terminal && !is_json {
        authors = read_authors(&client, &whole.changes).await?;
        if authors.is_none() {
            print_error!("Showing who made the changes needs {REQUIREMENT}.");
        }
    }
    match authors {
        Some(authors) if is_json => {
            let history = json("HistoryResponse", &whole)?;
            let authors = json("AuthorsResponse", &authors)?;
            context.summarize(Summary::data(history.with_field("attribution", &authors)?))?;
        }
        authors => console::print(context, "HistoryResponse", &whole, || {
            let has_times = flags.times || flags.users || is_terminal;
            let times = if has_times { &whole.times[..] } else { &[] };
            let text = |(position, change): (usize, &Change)| match &authors {
                Some(response) => attributed_change(change, response.authors.get(position), times),
                None => Ok(timed_change(change, times)?),
            };
            whole.changes.iter().enumerate().map(text).collect()
        })?,
    }
    if whole.changes.is_empty() && !flags.prefix && request.key.ends_with(b"/") {
        print_error!("This key has no history. For the keys below it, add --prefix.");
    }
    console::note(whole.restricted, !whole.cursor.is_empty());
    if whole.compact_revision > 0 && whole.cursor.is_empty() {
        print_error!(
            "Older changes were compacted up to revision {}.",
            whole.compact_revision
        );
    }
    Ok(())
}

async fn watchers(context: &Context, key: &OsString, is_prefix: bool) -> Result {
    if is_prefix {
        return Err(Failure::arguments(
            "--watchers needs a single key, and includes the watchers of its prefixes",
        ));
    }
    let client = context.client().await?;
    let response = if_supported(client.watchers(WatchersRequest { key: to_bytes(key) }).await)?;
    let response =
        response.ok_or_else(|| Failure::error("--watchers needs Quorate with --enable-console"))?;
    let names = MemberNames::fetch(&client).await;
    console::print(context, "WatchersResponse", &response, || {
        Ok(crate::print::attribution::watchers(&response, &|id| names.of(id)))
    })?;
    if !response.missing_members.is_empty() {
        print_error!(
            "These members did not report their watchers: {}.",
            names.list(&response.missing_members)
        );
    }
    Ok(())
}

/// Returns the author of each change; `None` if the server does not record them.
async fn read_authors(client: &Client, changes: &[Change]) -> Result<Option<AuthorsResponse>> {
    let mut wanted = Vec::new();
    for change in changes {
        let kv = kv::key_value(&change.event.clone().unwrap_or_default().kv).map_err(Failure::error)?;
        wanted.push(KeyRevision {
            key: kv.key,
            revision: kv.mod_revision,
        });
    }
    let mut whole = AuthorsResponse::default();
    for batch in batches(&wanted, |change| change.key.len()) {
        let request = AuthorsRequest {
            changes: batch.to_vec(),
        };
        let Some(part) = if_supported(client.authors(request).await)? else {
            return Ok(None);
        };
        whole.authors.extend(part.authors);
    }
    Ok(Some(whole))
}

/// Returns a change with its user and time. `times` are samples, so the author's own time is preferred.
fn attributed_change(change: &Change, by: Option<&Author>, times: &[RevisionTime]) -> Result<String> {
    let time = by.filter(|by| by.time_ms != 0).map(|by| RevisionTime {
        revision: by.revision,
        time_ms: by.time_ms,
        error_ms: by.error_ms,
    });
    let text = timed_change(change, time.as_ref().map_or(times, std::slice::from_ref))?;
    Ok(text.replacen('\n', &format!(", {}\n", author(by)), 1))
}
