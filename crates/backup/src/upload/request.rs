//! Asks the members for a base snapshot, through the destination.

use crate::destination::progress::Progress;
use crate::format::item::Kind;
use crate::{Destination, Error, Result, SnapshotName, Timeline};
use bytes::Bytes;
use std::time::Duration;

/// Time between two listings while waiting.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Asks for a base snapshot after `newest`, and blocks until the timeline has one. A request that times out stays valid.
pub fn request_snapshot(
    destination: &Destination,
    timeline: Timeline,
    newest: SnapshotName,
    timeout: Duration,
) -> Result<SnapshotName> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut is_stored = false;
    let wait = async {
        // Its name is the message. Some storage takes an empty object for a folder.
        let request = Kind::Request(newest).of(timeline);
        destination.put_item(request, Bytes::from_static(b"\n")).await?;
        is_stored = true;
        loop {
            let listed = destination
                .list_items(Some((timeline, u64::MAX)), &Progress::default())
                .await?;
            let snapshots = listed.iter().filter_map(|row| match row.item.kind {
                Kind::Snapshot(name) => Some(name),
                _ => None,
            });
            if let Some(name) = snapshots.max().filter(|name| *name > newest) {
                return Ok(name);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let result = runtime.block_on(async { tokio::time::timeout(timeout, wait).await });
    // A thread that writes to a hung mount never ends.
    runtime.shutdown_background();
    result.unwrap_or_else(|_| {
        Err(Error::Destination(match is_stored {
            true => format!(
                "timeline {timeline} has no new base snapshot after {timeout:?}. The request stays in the destination; \
                 check with `quoratectl endpoint status` that its cluster runs"
            ),
            false => "the destination does not respond".to_owned(),
        }))
    })
}
