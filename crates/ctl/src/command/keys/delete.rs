//! `del`

use super::delete_batches;
use crate::command::args::key_range;
use crate::context::{Context, revision};
use crate::exit::{Failure, Result};
use crate::go::quote;
use crate::manual::Page;
use crate::print::Report;
use clap::Args;
use client::pb::etcdserverpb::DeleteRangeRequest;
use restore_prefix::Revisions;
use std::ffi::OsString;
use std::io::IsTerminal;
use std::time::Duration;
/// Documentation of the command.
pub const PAGES: &[Page] = &[Page {
    path: "del",
    args: &[
        ("KEY", "Key to delete, or first key of a range"),
        ("[RANGE_END]", "End of the range (exclusive)"),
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
    /// Skip the warning and the 2-second delay before deleting a range
    #[arg(long)]
    range: bool,
    /// Delete N keys at a time, which doesn't hold up other writes but is not atomic
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    batch: Option<u32>,
}

pub async fn run(context: &Context, mut flags: Flags) -> Result {
    let batch = flags.batch.take();
    let request = flags.request()?;
    if let ([key, end], false) = (&flags.args[..], flags.range) {
        print_error!(
            "Warning: Keys between {} and {} will be deleted. Please interrupt the command within next 2 seconds to \
             cancel. You can provide `--range` flag to avoid the delay.",
            quote(key.as_encoded_bytes()),
            quote(end.as_encoded_bytes())
        );
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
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
    if revisions.bounds().is_some() && std::io::stdout().is_terminal() {
        let undo = crate::undo::commands(&client, &context.program, &revisions, &[prefix]).await;
        print_error!("To undo this, run:\n{undo}");
    }
    result
}

impl Flags {
    /// Returns the request for the flags.
    pub fn request(&self) -> Result<DeleteRangeRequest> {
        if self.args.is_empty() || self.args.len() > 2 {
            return Err(Failure::arguments(
                "del command needs one argument as key and an optional argument as range_end",
            ));
        }
        if self.batch.is_some() {
            return Err(Failure::arguments("`--batch` cannot be used in a transaction"));
        }
        if self.prefix && self.from_key {
            return Err(Failure::arguments(
                "`--prefix` and `--from-key` cannot be set at the same time, choose one",
            ));
        }
        let (key, range_end) = key_range(&self.args[0], self.args.get(1), self.prefix, self.from_key)?;
        Ok(DeleteRangeRequest {
            key,
            range_end,
            prev_kv: self.prev_kv,
        })
    }
}
