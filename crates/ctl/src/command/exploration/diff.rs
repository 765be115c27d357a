//! `diff`

use crate::command::args::to_bytes;
use crate::command::console;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::console::difference;
use bytes::Bytes;
use clap::Args;
use futures::StreamExt;
use rpc_client::pb::quorate::console::v1::{DiffRequest, DiffResponse};
use std::ffi::OsString;

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "diff",
    args: &[
        ("FROM", "First revision"),
        ("TO", "Second revision, 0 for the latest"),
        ("[PREFIX]", "Compare only keys with this prefix"),
    ],
    examples: &[
        ("See what changed since revision 1000", "quoratectl diff 1000 0"),
        (
            "List the changed keys under config/",
            "quoratectl diff --keys-only 1000 2000 config/",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Omit values
    #[arg(long)]
    keys_only: bool,
    /// Maximum number of keys
    #[arg(long, default_value_t = 1000, value_parser = parse_int)]
    limit: i64,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let request = flags.request()?;
    let client = console::client(context).await?;
    let mut whole = DiffResponse::default();
    loop {
        let next = DiffRequest {
            cursor: whole.cursor.clone(),
            limit: request.limit - whole.changes.len() as i64,
            ..request.clone()
        };
        let mut responses = client.diff(next).await.map_err(console::failure)?;
        while let Some(response) = responses.next().await {
            let response = response.map_err(|status| console::failure(status.into()))?;
            whole.changes.extend(response.changes);
            (whole.header, whole.cursor) = (response.header, response.cursor);
            whole.restricted |= response.restricted;
        }
        if whole.cursor.is_empty() || whole.changes.len() as i64 >= request.limit {
            break;
        }
    }
    console::print(context, "DiffResponse", &whole, || {
        whole
            .changes
            .iter()
            .map(|change| Ok(difference(change)?))
            .collect()
    })?;
    console::note(whole.restricted, !whole.cursor.is_empty());
    Ok(())
}

impl Flags {
    fn request(&self) -> Result<DiffRequest> {
        let (from, to, prefix) = match &self.args[..] {
            [from, to] => (from, to, Bytes::new()),
            [from, to, prefix] => (from, to, to_bytes(prefix)),
            _ => {
                let usage =
                    "diff command needs two arguments as revisions and an optional argument as prefix";
                return Err(Failure::arguments(usage));
            }
        };
        let revision = |text: &OsString| {
            let revision = text.to_str().and_then(|text| text.parse().ok());
            revision
                .filter(|revision: &i64| *revision >= 0)
                .ok_or_else(|| Failure::arguments(format!("{} is not a revision", text.to_string_lossy())))
        };
        Ok(DiffRequest {
            prefix,
            from_revision: revision(from)?,
            to_revision: revision(to)?,
            limit: self.limit.max(1),
            keys_only: self.keys_only,
            decode: !self.keys_only,
            ..Default::default()
        })
    }
}
