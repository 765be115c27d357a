//! Reads past changes through a watch, which is the only way that etcd's API offers.

use bytes::Bytes;
use model::{KeyRange, Rejection};
use rpc_client::pb::etcdserverpb::{RangeRequest, WatchCreateRequest};
use rpc_client::{Client, Watcher, kv};
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::time::Instant;

/// Pause after which a watch is asked whether it has sent everything.
const PROGRESS_PAUSE: Duration = Duration::from_millis(100);
/// Watch ID of the response to that question.
const PROGRESS_ID: i64 = -1;
/// Time after which a watch that sends nothing has failed. Early releases of etcd 3.4 and 3.5 report no progress.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// The events of some revisions, oldest first.
pub(crate) struct Replay {
    client: Client,
    request: WatchCreateRequest,
    watcher: Watcher,
    first: i64,
    last: i64,
    /// Whether an event of that revision has arrived.
    has_last: bool,
    /// A watch that is canceled with this revision or an earlier one continues from there.
    restart_max: i64,
    events: std::vec::IntoIter<Bytes>,
}

impl Replay {
    /// If the first revision is compacted, [`Replay::event`] fails with the compacted revision. If it is the compacted
    /// revision itself, its events may be left out, because they have no previous versions.
    pub(crate) async fn begin(
        client: &Client,
        range: &KeyRange,
        revisions: RangeInclusive<i64>,
        prev_kv: bool,
    ) -> rpc_client::Result<Replay> {
        let probe = RangeRequest {
            key: range.start().clone(),
            revision: *revisions.start(),
            count_only: true,
            serializable: true,
            ..Default::default()
        };
        // Quorate continues a watch that has missed nothing, except for one from revision 1.
        let first = *revisions.start();
        let (start_revision, restart_max) = match client.range(probe).await {
            Err(error) if error.is(Rejection::Compacted) => (1, first),
            Err(error) if !error.is(Rejection::FutureRevision) => return Err(error),
            _ => (first, first + 1),
        };
        let client = client.with_timeout(None);
        let request = WatchCreateRequest {
            key: range.start().clone(),
            range_end: range.range_end(),
            start_revision,
            prev_kv,
            // One deletion can exceed any limit for a response.
            fragment: true,
            ..Default::default()
        };
        Ok(Replay {
            watcher: client.watch(request.clone()),
            client,
            request,
            first,
            restart_max,
            last: *revisions.end(),
            has_last: false,
            events: Default::default(),
        })
    }

    /// Returns the next event, or `None` after the last revision.
    pub(crate) async fn event(&mut self) -> rpc_client::Result<Option<kv::Event>> {
        let mut heard = Instant::now();
        let mut pause = PROGRESS_PAUSE;
        loop {
            if let Some(event) = self.events.next() {
                let event = kv::event(&event)?;
                if event.kv.mod_revision < self.first {
                    continue;
                }
                self.has_last |= event.kv.mod_revision == self.last;
                return Ok(Some(event).filter(|event| event.kv.mod_revision <= self.last));
            }
            // A revision arrives whole. etcd's gRPC proxy would never confirm that with a report.
            if self.has_last {
                return Ok(None);
            }
            let Ok(response) = tokio::time::timeout(pause, self.watcher.next()).await else {
                if heard.elapsed() >= SILENCE_MAX {
                    return Err(rpc_client::Error::Timeout);
                }
                // The timeout also cancels the opening of the stream, which takes longer with a distant member.
                pause += PROGRESS_PAUSE;
                self.watcher.request_progress().await;
                continue;
            };
            let response = match response {
                // A recovery has skipped the first revision. Only a watch from before that gap passes it. Or the first
                // revision has lost its previous versions.
                Err(rpc_client::Error::WatchEnded(end))
                    if (self.request.start_revision + 1..=self.restart_max)
                        .contains(&end.compact_revision) =>
                {
                    if end.compact_revision > self.last {
                        return Ok(None);
                    }
                    self.request.start_revision = end.compact_revision;
                    self.watcher = self.client.watch(self.request.clone());
                    continue;
                }
                response => response?,
            };
            heard = Instant::now();
            if response.watch_id == PROGRESS_ID && response.header.unwrap_or_default().revision >= self.last {
                return Ok(None);
            }
            self.events = response.events.into_iter();
        }
    }
}
