//! `search`

use crate::command::args::to_bytes;
use crate::command::console;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::console::search_match;
use crate::progress::{Bar, KEYS};
use bytes::Bytes;
use clap::Args;
use futures::StreamExt;
use rpc_client::pb::quorate::console::v1::search_request::Target;
use rpc_client::pb::quorate::console::v1::{SearchRequest, SearchResponse};
use std::ffi::OsString;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "search",
    args: &[
        ("TEXT", "Text to find in keys and values"),
        ("[PREFIX]", "Search only keys with this prefix"),
    ],
    examples: &[
        (
            "Find an address in all values",
            "quoratectl search --values-only 10.0.0.7",
        ),
        (
            "Find keys that match a pattern",
            "quoratectl search --keys-only --regex 'web-[0-9]+$' /registry/pods/",
        ),
        (
            "Print only the matching keys",
            "quoratectl search 10.0.0.7 -w json | jq -r '.matches[].kv.key | @base64d'",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Treat TEXT as a regular expression
    #[arg(long)]
    regex: bool,
    /// Match case
    #[arg(long)]
    case_sensitive: bool,
    /// Search only keys
    #[arg(long)]
    keys_only: bool,
    /// Search only values
    #[arg(long)]
    values_only: bool,
    /// Revision to search, 0 for the latest
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    rev: i64,
    /// Maximum number of keys to print
    #[arg(long, default_value_t = 100, value_parser = parse_int)]
    limit: i64,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let request = flags.request()?;
    let client = console::client(context).await?;
    let mut whole = SearchResponse::default();
    let bar = Bar::new("Searching");
    // The server limits the matches of one stream.
    loop {
        let next = SearchRequest {
            cursor: whole.cursor.clone(),
            limit: request.limit - whole.matches.len() as i64,
            ..request.clone()
        };
        let before = whole.searched;
        let mut responses = client.search(next).await.map_err(console::failure)?;
        while let Some(response) = responses.next().await {
            let response = response.map_err(|status| console::failure(status.into()))?;
            whole.matches.extend(response.matches);
            whole.searched = before + response.searched;
            whole.keys = whole.keys.max(before + response.keys);
            (whole.header, whole.cursor) = (response.header, response.cursor);
            whole.restricted |= response.restricted;
            bar.set(KEYS, whole.searched as u64, whole.keys as u64);
        }
        if whole.cursor.is_empty() || whole.matches.len() as i64 >= request.limit {
            break;
        }
    }
    drop(bar);
    let highlight = crate::output::is_terminal() && std::env::var_os("NO_COLOR").is_none();
    console::print(context, "SearchResponse", &whole, || {
        let lines = whole.matches.iter().map(|found| search_match(found, highlight));
        context.printer.draw(&lines.collect::<Result<String, _>>()?)?;
        Ok(String::new())
    })?;
    console::note(whole.restricted, !whole.cursor.is_empty());
    Ok(())
}

impl Flags {
    fn request(&self) -> Result<SearchRequest> {
        let (query, prefix) = match &self.args[..] {
            [query] => (query, Bytes::new()),
            [query, prefix] => (query, to_bytes(prefix)),
            _ => {
                let usage = "search command needs one argument as text and an optional argument as prefix";
                return Err(Failure::arguments(usage));
            }
        };
        let target = match (self.keys_only, self.values_only) {
            (true, true) => {
                let message = "`--keys-only` and `--values-only` cannot be set at the same time, choose one";
                return Err(Failure::arguments(message));
            }
            (true, false) => Target::Keys,
            (false, true) => Target::Values,
            (false, false) => Target::KeysAndValues,
        };
        let query = query
            .to_str()
            .ok_or_else(|| Failure::arguments("the text is not valid UTF-8"))?;
        Ok(SearchRequest {
            prefix,
            query: query.to_owned(),
            regex: self.regex,
            case_sensitive: self.case_sensitive,
            target: target as i32,
            revision: self.rev.max(0),
            limit: self.limit.max(1),
            ..Default::default()
        })
    }
}
