//! The command that undoes a change, as it is printed after that change.

use crate::shell;
use bytes::Bytes;
use import::prefix::Revisions;
use model::KeyRange;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::RangeRequest;
use rpc_client::pb::quorate::attribution::v1::{DescribeChangeRequest, DescribeChangeResponse};

/// A longer list of revisions is abridged, if the server knows it.
const LIST_BYTES_MAX: usize = 400;

/// Returns the commands that undo `revisions`, on indented lines. They name all revisions unless those are many, so that
/// they are also right for etcd and version 0.6. Such servers show a change only to a user who names keys that they may read,
/// so there may be one command for each of `prefixes`.
pub(crate) async fn commands(
    client: &Client,
    program: &str,
    revisions: &Revisions,
    prefixes: &[Bytes],
) -> String {
    let known = describe(client, revisions).await;
    let flags = change_flag(revisions, known.as_ref());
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

/// Returns the record of the change, if the server has one and the user may read all of it.
pub(crate) async fn describe(client: &Client, revisions: &Revisions) -> Option<DescribeChangeResponse> {
    let revision = revisions.iter().next()?;
    let known = client.describe_change(DescribeChangeRequest { revision }).await;
    known.ok().filter(|known| !known.restricted)
}

/// Returns the flag that names `revisions`.
pub(crate) fn change_flag(revisions: &Revisions, known: Option<&DescribeChangeResponse>) -> String {
    let list = revisions.to_string();
    let is_recorded = known.filter(|known| known.complete).is_some_and(|known| {
        let recorded = Revisions::from_iter(known.revisions.iter().copied());
        revisions.iter().all(|revision| recorded.contains(revision))
    });
    match is_recorded && list.len() > LIST_BYTES_MAX {
        true => format!("--change {}", revisions.abridged()),
        false => format!("--change {list}"),
    }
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
