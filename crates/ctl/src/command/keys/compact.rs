//! `compaction`

use crate::command::args::{number_error, single};
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::manual::Page;
use crate::print::Summary;
use clap::Args;
use rpc_client::pb::etcdserverpb::CompactionRequest;
use serde_json::json;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "compaction",
    args: &[(
        "REVISION",
        "Oldest revision to keep. Older versions of keys can no longer be read",
    )],
    examples: &[(
        "Keep only the current version of each key",
        "revision=$(quoratectl endpoint status -w json | jq '.[0].Status.header.revision')\nquoratectl compaction $revision",
    )],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<String>,
    /// Wait until the old revisions are physically removed
    #[arg(long)]
    physical: bool,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let revision = single(&flags.args, "compaction command needs 1 argument")?;
    let revision: i64 = revision.parse().map_err(|error: std::num::ParseIntError| {
        Failure::error(number_error("ParseInt", revision, error.kind()))
    })?;
    let request = CompactionRequest {
        revision,
        physical: flags.physical,
    };
    context.client().await?.compact(request).await?;
    context.summarize(Summary::new(
        format!("compacted revision {revision}\n"),
        json!({"compact_revision": revision}),
    ))
}
