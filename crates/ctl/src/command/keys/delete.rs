//! `del`

use super::delete_batches;
use crate::command::args::key_range;
use crate::context::{Context, revision};
use crate::exit::{Failure, Result};
use crate::go::quote;
use crate::manual::Page;
use crate::print::Report;
use bytes::Bytes;
use clap::Args;
use client::pb::etcdserverpb::DeleteRangeRequest;
use restore_prefix::Revisions;
use std::ffi::{OsStr, OsString};
/// Documentation of the command.
pub const PAGES: &[Page] = &[Page {
    path: "del",
    args: &[
        ("KEY", "Key to delete, or first key of a range"),
        ("[RANGE_END]", "End of the range (exclusive). Needs --range"),
    ],
    examples: &[
        ("Delete one key", "quoratectl del greeting"),
        (
            "Delete all keys under jobs/ and print them",
            "quoratectl del --prefix --prev-kv jobs/",
        ),
    ],
}];

#[derive(Args, Debug)]
pub struct Flags {
    args: Vec<OsString>,
    /// Delete all keys that start with KEY
    #[arg(long)]
    prefix: bool,
    /// Print the deleted keys and values
    #[arg(long)]
    prev_kv: bool,
    /// Delete KEY and all keys after it
    #[arg(long)]
    from_key: bool,
    /// Delete all keys from KEY up to RANGE_END
    #[arg(long)]
    range: bool,
    /// Delete every key in the store
    #[arg(long)]
    all: bool,
    /// Delete N keys at a time, which doesn't hold up other writes but is not atomic
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    batch: Option<u32>,
}

pub async fn run(context: &Context, mut flags: Flags) -> Result {
    let batch = flags.batch.take();
    let request = flags.request()?;
    let prefix = delete_batches::common_prefix(&request);
    let mut revisions = Revisions::default();
    let (client, response) = match batch.filter(|_| !request.range_end.is_empty()) {
        Some(size) => {
            let client = context.bulk_client().await?;
            let response = delete_batches::run(&client, request, size, &mut revisions).await;
            (client, response)
        }
        None => {
            let client = context.client().await?;
            let response = client.delete_range(request).await?;
            if response.deleted > 0 {
                revisions.add(revision(&response.header));
            }
            (client, Ok(response))
        }
    };
    let result = response.and_then(|response| context.print(Report::Delete(&response)));
    if revisions.bounds().is_some() && crate::output::is_terminal() {
        let undo = crate::undo::commands(&client, &context.program, &revisions, &[prefix]).await;
        print_error!("To undo this, run:\n{undo}");
    }
    result
}

impl Flags {
    /// Returns the request for the flags.
    pub fn request(&self) -> Result<DeleteRangeRequest> {
        if self.batch.is_some() {
            return Err(Failure::arguments("`--batch` cannot be used in a transaction"));
        }
        if self.prefix && self.from_key {
            return Err(Failure::arguments(
                "`--prefix` and `--from-key` cannot be set at the same time, choose one",
            ));
        }
        let (key, range_end) = self.range()?;
        Ok(DeleteRangeRequest {
            key,
            range_end,
            prev_kv: self.prev_kv,
        })
    }

    /// Returns key and range end. Neither an unset variable nor a key with a space, left unquoted, selects other keys.
    fn range(&self) -> Result<(Bytes, Bytes)> {
        let is_open = self.prefix || self.from_key;
        match &self.args[..] {
            [] if self.all => key_range(OsStr::new(""), None, true, false),
            _ if self.all => Err(Failure::arguments(
                "`--all` deletes every key, so it takes no argument",
            )),
            [key] if key.is_empty() && self.prefix => Err(Failure::arguments(
                "the prefix is empty, as from an unset variable. To delete every key, use `del --all`",
            )),
            [key, end] if !is_open && (key.is_empty() || end.is_empty()) => Err(Failure::arguments(
                "an end of the range is empty, as from an unset variable. Name both ends, or use `--from-key`",
            )),
            [key, end] if !is_open && !self.range => Err(Failure::arguments(format!(
                "two arguments are a range, which has all keys from {} up to {}. To delete two keys, run `del` for each. To \
                 delete the range, add `--range`",
                quote(key.as_encoded_bytes()),
                quote(end.as_encoded_bytes())
            ))),
            [key] | [key, _] => key_range(key, self.args.get(1), self.prefix, self.from_key),
            _ => Err(Failure::arguments(
                "del command needs one argument as key and an optional argument as range_end",
            )),
        }
    }
}
