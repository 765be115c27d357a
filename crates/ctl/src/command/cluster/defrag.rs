//! `defrag`

use crate::advice::reason;
use crate::context::{Context, Purpose};
use crate::exit::{Failure, Result};
use crate::go::format_duration;
use crate::manual::Page;
use crate::print::Summary;
use crate::progress;
use clap::Args;
use rpc_client::pb::etcdserverpb::DefragmentRequest;
use serde_json::json;
use tokio::time::Instant;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "defrag",
    args: &[],
    examples: &[(
        "Defragment all members, one at a time",
        "quoratectl defrag --cluster",
    )],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    #[arg(hide = true)]
    args: Vec<String>,
    /// Defragment all members, not only those in --endpoints
    #[arg(long)]
    cluster: bool,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let (mut failed, mut results) = (false, Vec::new());
    let endpoints = context.endpoints(flags.cluster).await?;
    for (number, endpoint) in (1..).zip(&endpoints) {
        // A member does not report how far it is.
        let label = format!("Defragmenting {endpoint} ({number} of {})", endpoints.len());
        let begin = Instant::now();
        let result = match context.client_at(endpoint, Purpose::Any).await? {
            Ok(client) => progress::during(client.defragment(DefragmentRequest {}), label).await,
            Err(error) => Err(error),
        };
        let took = format_duration(begin.elapsed());
        let error = result.err().map(|error| reason(&error));
        match &error {
            None => context.say(format!(
                "Finished defragmenting etcd member[{endpoint}]. took {took}"
            ))?,
            Some(reason) => {
                print_error!("Failed to defragment etcd member[{endpoint}]. took {took}. ({reason})");
                failed = true;
            }
        }
        results.push(json!({"endpoint": endpoint, "took": took, "error": error}));
    }
    context.summarize(Summary::data(results))?;
    match failed {
        true => Err(Failure::silent(1)),
        false => Ok(()),
    }
}
