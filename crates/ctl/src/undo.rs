//! The command that undoes a change, as it is printed after that change.

use crate::shell;
use bytes::Bytes;
use client::Client;
use client::pb::etcdserverpb::RangeRequest;
use client::pb::quorate::attribution::v1::DescribeChangeRequest;
use model::KeyRange;
use restore_prefix::Revisions;

/// A longer list of revisions is left to a server that knows it.
const LIST_BYTES_MAX: usize = 60;

/// Returns the commands that undo `revisions`, on indented lines. They name all revisions unless those are many, so that
/// they are also right for etcd and version 0.6. Such servers show a change only to a user who names keys that they may read,
/// so there may be one command for each of `prefixes`.
pub(crate) async fn commands(
    client: &Client,
    program: &str,
    revisions: &Revisions,
    prefixes: &[Bytes],
) -> String {
    let revision = revisions.iter().next().unwrap_or(0);
    let known = client
        .describe_change(DescribeChangeRequest { revision })
        .await
        .ok();
    let known = known.filter(|known| !known.restricted);
    let mut list = revisions.to_string();
    if let Some(known) = known
        .as_ref()
        .filter(|known| known.complete && list.len() > LIST_BYTES_MAX)
    {
        let recorded = Revisions::from_iter(known.revisions.iter().copied());
        if revisions.iter().all(|revision| recorded.contains(revision)) {
            list = revision.to_string();
        }
    }
    let flags = format!("--change {list}");
    if known.is_some() || reads_everything(client).await {
        return format!("  {program} rollback {flags}");
    }
    let lines = prefixes
        .iter()
        .map(|prefix| match rollback(program, prefix, &flags) {
            Some(command) => format!("  {command}"),
            None => format!("  {program} rollback {flags}"),
        });
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns a `rollback` command for a prefix, unless that is empty.
pub(crate) fn rollback(program: &str, prefix: &[u8], flags: &str) -> Option<String> {
    // An argument cannot contain a zero byte.
    let prefix = prefix.split(|byte| *byte == 0).next().unwrap_or_default();
    let word = shell::quote(prefix);
    match prefix {
        [] => None,
        [b'-', ..] => Some(format!("{program} rollback {flags} -- {word}")),
        _ => Some(format!("{program} rollback {word} {flags}")),
    }
}

async fn reads_everything(client: &Client) -> bool {
    let all = KeyRange::all();
    let request = RangeRequest {
        key: all.start().clone(),
        range_end: all.range_end(),
        count_only: true,
        ..RangeRequest::default()
    };
    client.range(request).await.is_ok()
}
