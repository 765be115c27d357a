//! Compaction of a full store on behalf of Kubernetes.
//!
//! The API server writes the key `compact_rev_key` before each compaction, and does not compact if that write fails. The
//! NOSPACE alarm rejects it. The state machine cannot make an exception, because etcd and earlier versions apply the same
//! log. A member therefore proposes the compaction itself, but only if the key shows that a client discards the history
//! anyway.

use super::{SpaceBug, available_below};
use model::pb::etcdserverpb::request_op::Request as Op;
use model::{Request, Revision};
use mvcc::{Read, Store};
use std::sync::atomic::{AtomicBool, Ordering};
use support::seeded_bugs::seeded_bug;

/// The key by which API servers agree on the one that compacts. A proxy may put a namespace in front of it.
const COMPACTOR_KEY: &[u8] = b"compact_rev_key";

/// Returns whether a request is the transaction with which an API server begins a compaction.
pub(crate) fn announces_compaction(request: &Request) -> bool {
    let Request::Txn(txn) = request else {
        return false;
    };
    let ([success], [failure]) = (&txn.success[..], &txn.failure[..]) else {
        return false;
    };
    matches!((&success.request, &failure.request), (Some(Op::RequestPut(put)), Some(Op::RequestRange(_)))
        if put.key.ends_with(COMPACTOR_KEY))
}

/// Whether an API server compacts this store.
#[derive(Default)]
pub(crate) struct Compactor {
    /// Set if one has announced a compaction to this member. The store may have been full before its first write.
    announced: AtomicBool,
}

impl Compactor {
    /// Records an announcement by a client that has the permission to compact.
    pub(crate) fn announce(&self) {
        self.announced.store(true, Ordering::Relaxed);
    }

    /// Returns the revision to compact while the NOSPACE alarm is active, if any.
    ///
    /// Each step removes the older half of the revisions, so that watchers and paged lists keep as many as possible. The
    /// steps end when a quarter of the quota is free, or when the history takes half of what the live keys leave below the
    /// alarm. There are none if the live keys alone would keep the alarm active.
    #[seeded_bug(SpaceBug::AimsBelowLiveKeys, history <= live.abs_diff(available_below(quota)) / 2 => false)]
    #[seeded_bug(SpaceBug::CompactsTooMuch, store.compaction_pending() => false)]
    #[seeded_bug(SpaceBug::IgnoresCompactorKey, has_key => false)]
    #[seeded_bug(SpaceBug::CompactsUnasked, self.announced.load(..) => true)]
    #[seeded_bug(SpaceBug::CompactsLiveStore, live > available_below(quota) => false)]
    pub(crate) fn next_target(
        &self,
        store: &Store,
        quota: u64,
        is_stopping: &dyn Fn() -> bool,
    ) -> mvcc::Result<Option<Revision>> {
        // The size is final only after the last compaction has ended. The view is older than this check, so that no
        // further compaction can be in it.
        let view = store.view();
        if store.compaction_pending() || store.sizes().in_use <= quota - quota / 4 {
            return Ok(None);
        }
        let has_key = view.get(COMPACTOR_KEY)?.is_some();
        if !(has_key || self.announced.load(Ordering::Relaxed)) {
            return Ok(None);
        }
        store.measure_live_size(is_stopping)?;
        let Some((live, history)) = store.live_and_history_size() else {
            return Ok(None);
        };
        let is_in_vain = live > available_below(quota);
        if is_in_vain || history <= live.abs_diff(available_below(quota)) / 2 {
            return Ok(None);
        }
        let (compacted, current) = (view.compacted().0.max(0), view.revision().0);
        Ok((compacted < current).then(|| Revision(current - (current - compacted) / 2)))
    }
}
