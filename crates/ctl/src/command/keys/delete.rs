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
use import::prefix::Revisions;
use rpc_client::pb::etcdserverpb::{DeleteRangeRequest, RangeRequest};
use rpc_client::{Client, kv};
use std::ffi::{OsStr, OsString};
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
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
pub(crate) struct Flags {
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

/// The most deleted keys that are read to see whether they had leases.
const EXAMINED_MAX: i64 = 100;

pub(crate) async fn run(context: &Context, mut flags: Flags) -> Result {
    let batch = flags.batch.take();
    let request = flags.request()?;
    let prefix = delete_batches::common_prefix(&request);
    let range = request.clone();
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
    if let Some((first, last)) = revisions.bounds().map(|bounds| bounds.into_inner())
        && crate::output::is_terminal()
    {
        // Other clients can add keys between two batches.
        let leases = match first == last {
            true => leases(&client, range, first - 1).await,
            false => None,
        };
        let undo = crate::undo::commands(&client, &context.program, &revisions, &[prefix]).await;
        print_error!("{}", undo_advice(leases.as_deref(), &undo));
    }
    result
}

/// Returns the lease of each key in a range at a revision, unless there are many keys or the user may not read them.
async fn leases(client: &Client, range: DeleteRangeRequest, revision: i64) -> Option<Vec<i64>> {
    // With the values, because a server may leave out the leases with them.
    let request = RangeRequest {
        key: range.key,
        range_end: range.range_end,
        revision,
        limit: EXAMINED_MAX,
        ..RangeRequest::default()
    };
    let page = client.range(request).await.ok().filter(|page| !page.more)?;
    Some(
        kv::key_values(&page.kvs)
            .ok()?
            .iter()
            .map(|kv| kv.lease)
            .collect(),
    )
}

/// Returns what to say about the undo, which skips keys with leases. `leases` has those of all deleted keys, if they are known.
fn undo_advice(leases: Option<&[i64]>, undo: &str) -> String {
    match leases {
        Some(leases) if leases.iter().all(|lease| *lease == 0) => format!("To undo this, run:\n{undo}"),
        Some(leases) if !leases.contains(&0) => {
            "This cannot be undone, because each key had a lease.".to_owned()
        }
        _ => format!("Keys with leases won't come back. To undo this, run:\n{undo}"),
    }
}

impl Flags {
    /// Returns the request for the flags.
    pub(crate) fn request(&self) -> Result<DeleteRangeRequest> {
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the printed undo fails, or silently restores only some keys.
    #[test]
    fn no_undo_is_promised_for_keys_with_leases() {
        assert_eq!(
            undo_advice(Some(&[0, 0]), "rollback"),
            "To undo this, run:\nrollback"
        );
        assert!(!undo_advice(Some(&[7, 8]), "rollback").contains("rollback"));
        for leases in [Some(&[0, 7][..]), None] {
            let advice = undo_advice(leases, "rollback");
            assert!(
                advice.contains("won't come back") && advice.ends_with("rollback"),
                "{advice}"
            );
        }
    }
}
