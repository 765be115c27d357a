//! Keys, history and leases for the console's queries, through etcd's API. All calls block.

use super::super::json::{CallError, UNIMPLEMENTED};
use crate::replay::Replay;
use bytes::Bytes;
use console::{ChangeVisitor, HistoryRead, Leases, QueryError, Source, Version, VersionVisitor};
use model::{EventKind, KeyRange, LeaseId, Revision, RevisionKey};
use prost::Message;
use rpc_client::pb::etcdserverpb::{LeaseLeasesRequest, LeaseTimeToLiveRequest, RangeRequest, RangeResponse};
use rpc_client::pb::mvccpb::KeyValue;
use rpc_client::{Client, kv};
use std::collections::VecDeque;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use tokio::runtime::Handle;

type Result<T> = std::result::Result<T, QueryError>;

/// Keys per request, with and without values.
const PAGE_VALUES: i64 = 200;
const PAGE_KEYS: i64 = 1000;
/// Leases that are checked for locks. Each needs a request.
const LEASES_MAX: usize = 2000;
/// Revisions in which changes are sought first. The whole history can be gigabytes.
const FIRST_WINDOW: i64 = 200;
/// Bytes of the newest changes in a window that are kept.
const WINDOW_BYTES_MAX: usize = 4 << 20;

/// The cluster, as one query sees it.
pub(crate) struct Remote {
    client: Client,
    runtime: Handle,
    /// A key of the query, which its caller must be allowed to read.
    key: Bytes,
    serializable: bool,
    /// The compacted revision, once a watch has failed at it.
    compacted: AtomicI64,
    /// Revisions that the next watch replays.
    window: AtomicI64,
}

/// The newest changes of a window, newest first, as a [`ChangeVisitor`] takes them.
#[derive(Default)]
struct Window {
    changes: VecDeque<(RevisionKey, EventKind, Bytes, Bytes)>,
    bytes: usize,
    is_cut: bool,
}

impl Remote {
    pub(crate) fn new(client: Client, range: &KeyRange, serializable: bool) -> Remote {
        Remote {
            client,
            runtime: Handle::current(),
            key: range.start().clone(),
            serializable,
            compacted: AtomicI64::new(0),
            window: AtomicI64::new(FIRST_WINDOW),
        }
    }

    fn range(&self, range: &KeyRange, request: RangeRequest) -> Result<RangeResponse> {
        let request = RangeRequest {
            key: range.start().clone(),
            range_end: range.range_end(),
            serializable: self.serializable,
            ..request
        };
        self.runtime.block_on(self.client.range(request)).map_err(failure)
    }

    fn count(&self, range: &KeyRange, revision: i64) -> Result<RangeResponse> {
        let request = RangeRequest {
            count_only: true,
            revision,
            ..Default::default()
        };
        self.range(range, request)
    }

    /// Replays the revisions from `first` to `last` with a watch.
    async fn replay(&self, read: &HistoryRead<'_>, first: i64, last: i64) -> rpc_client::Result<Window> {
        let mut replay = Replay::begin(&self.client, read.range, first..=last, true).await?;
        let encode = |kv: KeyValue| -> Bytes {
            let value = if read.with_values { kv.value } else { Bytes::new() };
            KeyValue { value, ..kv }.encode_to_vec().into()
        };
        let (mut window, mut at) = (Window::default(), RevisionKey::default());
        while let Some(event) = replay.event().await? {
            // Counted within the range, which is the same for all parts of a query.
            let main = Revision(event.kv.mod_revision);
            let sub = if main == at.main { at.sub + 1 } else { 0 };
            at = RevisionKey { main, sub };
            if at >= read.before {
                break;
            }
            let kind = if event.kv.version == 0 {
                EventKind::Delete
            } else {
                EventKind::Put
            };
            window.add(
                at,
                kind,
                encode(event.kv),
                event.prev_kv.map(encode).unwrap_or_default(),
            );
        }
        Ok(window)
    }

    /// Visits the version of a single key that the compacted revision can still see.
    fn visit_compacted(&self, read: &HistoryRead<'_>, visit: &mut ChangeVisitor<'_>) -> Result<()> {
        let revision = self.oldest();
        if matches!(read.range, KeyRange::Single(_)) && revision > 0 && read.before.main.0 > revision {
            let request = RangeRequest {
                revision,
                ..Default::default()
            };
            for encoded in self.range(read.range, request)?.kvs {
                let main = Revision(kv::key_value(&encoded).map_err(failure)?.mod_revision);
                visit(
                    RevisionKey { main, sub: 0 },
                    EventKind::Put,
                    encoded,
                    Bytes::new(),
                )?;
            }
        }
        Ok(())
    }
}

impl Window {
    fn add(&mut self, at: RevisionKey, kind: EventKind, kv: Bytes, prev_kv: Bytes) {
        self.bytes += kv.len() + prev_kv.len();
        self.changes.push_front((at, kind, kv, prev_kv));
        while self.bytes > WINDOW_BYTES_MAX
            && self.changes.len() > 1
            && let Some((_, _, kv, prev_kv)) = self.changes.pop_back()
        {
            self.bytes -= kv.len() + prev_kv.len();
            self.is_cut = true;
        }
    }
}

impl Source for Remote {
    fn latest(&self, revision: i64) -> Result<i64> {
        let response = self.count(&KeyRange::Single(self.key.clone()), revision)?;
        Ok(response.header.unwrap_or_default().revision)
    }

    fn oldest(&self) -> i64 {
        self.compacted.load(Relaxed)
    }

    fn count_keys(&self, range: &KeyRange) -> Result<i64> {
        Ok(self.count(range, 0)?.count)
    }

    fn versions(
        &self,
        range: &KeyRange,
        revision: i64,
        with_values: bool,
        visit: &mut VersionVisitor<'_>,
    ) -> Result<Option<Bytes>> {
        let request = RangeRequest {
            revision,
            keys_only: !with_values,
            limit: if with_values { PAGE_VALUES } else { PAGE_KEYS },
            ..Default::default()
        };
        let response = self.range(range, request)?;
        let last = response.kvs.last().filter(|_| response.more).cloned();
        for encoded in response.kvs {
            if let ControlFlow::Break(key) = visit(Version::decode(encoded)?)? {
                return Ok(Some(key));
            }
        }
        let last = last.map(Version::decode).transpose()?;
        Ok(last.map(|last| [last.key(), &[0]].concat().into()))
    }

    fn history(&self, read: &HistoryRead<'_>, visit: &mut ChangeVisitor<'_>) -> Result<Option<RevisionKey>> {
        let before = read.before;
        // A watch from a future revision gets no progress.
        let last = self
            .latest(0)?
            .min(before.main.0.saturating_sub(i64::from(before.sub == 0)));
        let (window, first, is_end) = loop {
            let oldest = read.min_revision.0.max(self.oldest()).max(1);
            let first = last.saturating_sub(self.window.load(Relaxed)).max(oldest);
            if first > last {
                break (Window::default(), first, true);
            }
            // One revision earlier tells whether the window begins at the compacted revision.
            match self
                .runtime
                .block_on(self.replay(read, (first - 1).max(self.oldest()).max(1), last))
            {
                Err(rpc_client::Error::WatchEnded(end)) if end.compact_revision > self.oldest() => {
                    self.compacted.store(end.compact_revision, Relaxed);
                }
                window => break (window.map_err(failure)?, first, first == oldest),
            }
        };
        let is_selected = |at: &RevisionKey| at.main.0 >= first && at.main.0 > self.oldest();
        let cut = window.changes.back().map(|change| change.0);
        let cut = cut.filter(|at| window.is_cut && is_selected(at));
        for (at, kind, kv, prev_kv) in window.changes.into_iter().filter(|change| is_selected(&change.0)) {
            visit(at, kind, kv, prev_kv)?;
        }
        if let Some(cut) = cut {
            self.window.store(2 * (last - cut.main.0) + 1, Relaxed);
            return Ok(Some(cut));
        }
        if is_end {
            return self.visit_compacted(read, visit).map(|()| None);
        }
        self.window
            .store(self.window.load(Relaxed).saturating_mul(10), Relaxed);
        let main = Revision(first);
        Ok(Some(RevisionKey { main, sub: 0 }))
    }

    fn page_bytes(&self) -> usize {
        // The rest of a response would be requested again.
        usize::MAX
    }
}

/// The leases of the cluster.
pub(crate) struct RemoteLeases(pub Client, pub Handle);

impl Leases for RemoteLeases {
    fn list(&self, reserve: &mut dyn FnMut(usize) -> Result<()>) -> Result<Vec<LeaseId>> {
        let response = self.1.block_on(self.0.lease_leases(LeaseLeasesRequest {}));
        let leases = response.map_err(failure)?.leases;
        if leases.len() > LEASES_MAX {
            return Err(QueryError::Remote {
                code: UNIMPLEMENTED,
                message: format!(
                    "with more than {LEASES_MAX} leases, this needs Quorate with --enable-console"
                ),
            });
        }
        reserve(leases.len())?;
        Ok(leases.iter().map(|lease| LeaseId(lease.id)).collect())
    }

    fn keys(&self, leases: &[LeaseId], visit: &mut dyn FnMut(LeaseId, &[u8]) -> bool) -> Result<()> {
        let load = |lease: &LeaseId| {
            self.0.lease_time_to_live(LeaseTimeToLiveRequest {
                id: lease.0,
                keys: true,
            })
        };
        let responses = self
            .1
            .block_on(futures::future::try_join_all(leases.iter().map(load)));
        for lease in responses.map_err(failure)? {
            let _ = lease.keys.iter().all(|key| visit(LeaseId(lease.id), key));
        }
        Ok(())
    }
}

fn failure(error: rpc_client::Error) -> QueryError {
    let CallError { code, message, .. } = error.into();
    QueryError::Remote { code, message }
}
