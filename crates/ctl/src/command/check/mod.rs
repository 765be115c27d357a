//! `check`: code that both tests share.

mod datascale;
mod perf;

use crate::context::{Context, revision};
use crate::exit::{Failure, Result};
use crate::go::quote;
use crate::grammar::ctl_name;
use crate::manual::Page;
use bytes::Bytes;
use clap::Subcommand;
use rpc_client::Client;
use rpc_client::kv::prefix_end;
use rpc_client::pb::etcdserverpb::{CompactionRequest, DefragmentRequest, DeleteRangeRequest, RangeRequest};
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "check perf",
        args: &[],
        examples: &[
            (
                "Test a cluster that serves a small application",
                "quoratectl check perf",
            ),
            (
                "Test with 1,000 writes per second from 200 clients",
                "quoratectl check perf --load=m",
            ),
        ],
    },
    Page {
        path: "check datascale",
        args: &[],
        examples: &[(
            "Measure the memory usage of 10,000 keys of 1 kB each",
            "quoratectl check datascale",
        )],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Write for 60 seconds and check throughput and latency
    Perf(perf::Flags),
    /// Write many keys and measure the server's memory usage
    #[command(hide = true)]
    Datascale(datascale::Flags),
}

pub(crate) async fn run(context: &Context, command: Command) -> Result {
    match command {
        Command::Perf(flags) => perf::run(context, flags).await,
        Command::Datascale(flags) => datascale::run(context, flags).await,
    }
}

/// Fails if there are keys with the prefix. The test would delete them at the end.
pub(super) async fn is_unused(client: &Client, prefix: &Bytes) -> Result {
    super::args::not_empty(&String::from_utf8_lossy(prefix), "--prefix")?;
    let request = RangeRequest {
        key: prefix.clone(),
        range_end: prefix_end(prefix),
        limit: 1,
        ..Default::default()
    };
    if client.range(request).await?.kvs.is_empty() {
        return Ok(());
    }
    let shown = String::from_utf8_lossy(prefix);
    Err(Failure::input(format!(
        "prefix {} has keys. Delete with '{} del --prefix {shown}' first",
        quote(prefix),
        ctl_name()
    )))
}

/// Deletes the keys of the test. Then compacts and defragments if the flags request it.
pub(super) async fn clean_up(
    context: &Context,
    client: &Client,
    prefix: &Bytes,
    compact: bool,
    defragment: bool,
) -> Result {
    let request = DeleteRangeRequest {
        key: prefix.clone(),
        range_end: prefix_end(prefix),
        prev_kv: false,
    };
    let deleted = match client.delete_range(request).await {
        Ok(deleted) => revision(&deleted.header),
        Err(error) => {
            context.say(format!(
                "FAIL: Cleanup failed during key deletion: ERROR({error})"
            ))?;
            return Err(Failure::silent(1));
        }
    };
    if compact {
        context.say(format!("Compacting with revision {deleted}"))?;
        let request = CompactionRequest {
            revision: deleted,
            physical: true,
        };
        client.compact(request).await?;
        context.say(format!("Compacted with revision {deleted}"))?;
    }
    if defragment {
        for endpoint in client.endpoints() {
            context.say(format!("Defragmenting {}", quote(endpoint.as_bytes())))?;
            client.defragment(DefragmentRequest {}).await?;
            context.say(format!("Defragmented {}", quote(endpoint.as_bytes())))?;
        }
    }
    Ok(())
}

/// Returns a practically unique key with `len` bytes after the prefix.
pub(super) fn key(prefix: &Bytes, number: u32, len: usize) -> Bytes {
    // Any multiplicative hash is good enough.
    let spread = u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let mut key = prefix.to_vec();
    key.extend_from_slice(format!("{spread:0len$x}").as_bytes());
    key.into()
}

/// Prints how often each error occurred.
pub(super) fn report_errors(context: &Context, mut errors: Vec<String>) -> Result {
    context.say("FAIL: too many errors")?;
    errors.sort();
    for same in errors.chunk_by(|one, other| one == other) {
        context.say(format!("FAIL: ERROR({}) -> {}", same[0], same.len()))?;
    }
    Ok(())
}
