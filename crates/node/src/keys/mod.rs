//! Key requests: writes are proposed, reads are served from a view.

mod txn_limit;

use crate::error::unexpected;
use crate::jobs::job::SOON;
use crate::state::core::Core;
use crate::{Caller, Error, ReadPermit, RequestStats, Result};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::{KeyRange, Rejection, Request, Response, Revision};
use mvcc::{EncodedRange, MeteredView, Read, View};
use state_machine::auth::{AuthSnapshot, Principal};
use state_machine::{LeaseKeys, txn};
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tokio::sync::oneshot;

/// Maximum limit of a [short](is_short) range.
const SHORT_LIMIT: i64 = 500;
/// Maximum number of keys that a short range filters or sorts.
const SHORT_KEYS_MAX: u64 = 1000;
/// Maximum number of short ranges of several keys in a transaction that runs on the thread of its caller.
const SHORT_SCANS_MAX: usize = 4;

support::seeded_bugs::declare! {
    /// Bugs that reject current credentials as old, which the simulator must find.
    pub enum CredentialsBug {
        /// An administrator is rejected because of entries that the member has yet to apply.
        ChangeRejectedEarly,
        /// The same for a serializable read.
        ReadRejectedEarly,
    }
}

/// A read for [`Keys::get_now`].
pub struct KeyRead<'a> {
    /// Permission to begin.
    pub permit: &'a ReadPermit,
    /// The key.
    pub key: &'a Bytes,
    /// On whose behalf it is read.
    pub caller: &'a Caller,
}

/// Result of [`Keys::get_now`].
pub struct NewestVersion<'a> {
    /// Revision of the store.
    pub revision: Revision,
    /// The encoded `mvccpb.KeyValue`; `None` if the key does not exist.
    pub kv: Option<&'a [u8]>,
}

/// Ranges, transactions and compactions. All their state is in the store.
#[derive(Clone, Copy)]
pub struct Keys<'a> {
    node: &'a Core,
}

impl<'a> Keys<'a> {
    pub(crate) fn new(node: &'a Core) -> Self {
        Keys { node }
    }
}

impl Keys<'_> {
    /// Reads a range. Linearizable unless the request is serializable.
    pub async fn range(self, request: pb::RangeRequest, caller: &Caller) -> Result<pb::RangeResponse> {
        let response = self
            .read(request, caller, |view, request| view.range(request))
            .await?;
        RequestStats::update(|stats| stats.response_keys = response.kvs.len());
        Ok(response)
    }

    /// Like [`Keys::range`], but returns the encoded response.
    pub async fn range_wire(self, request: pb::RangeRequest, caller: &Caller) -> Result<EncodedRange> {
        let response = self
            .read(request, caller, |view, request| view.range_wire(request))
            .await?;
        RequestStats::update(|stats| stats.response_keys = response.keys);
        Ok(response)
    }

    async fn read<T: Send + 'static>(
        self,
        request: pb::RangeRequest,
        caller: &Caller,
        read: fn(&MeteredView, &pb::RangeRequest) -> mvcc::Result<T>,
    ) -> Result<T> {
        RequestStats::describe_range(&request, caller);
        let started = self.node.clock.now();
        let view = MeteredView {
            view: self.range_view(&request, caller).await?,
            memory: caller.memory.clone(),
        };
        // That job indexes the history back to this revision, if it is from before the start.
        if request.revision > 0 {
            self.node.wakeups.upkeep.wake_by(started + SOON);
        }
        let keys = keys_of(&request);
        let result = match is_short(&request, &view.view) && !may_block(caller) {
            true => read(&view, &request),
            false => self.node.blocking_read(move || read(&view, &request)).await?,
        };
        RequestStats::finished_read(self.node.clock.now());
        self.end_range(started, caller, || keys, result)
    }

    /// Reads a range at once, on the current thread. Only for requests that read one key or count.
    pub fn range_now(
        self,
        permit: &ReadPermit,
        request: &pb::RangeRequest,
        caller: &Caller,
    ) -> Result<pb::RangeResponse> {
        let view = self.authorized_view(request, caller)?;
        self.end_range(permit.started, caller, || keys_of(request), view.range(request))
    }

    /// Reads the newest versions of several keys at once, on the current thread, which costs less than as many ranges.
    /// Passes the result of each read to `respond`, with its position in `reads`.
    pub fn get_now(self, reads: &[KeyRead<'_>], respond: &mut dyn FnMut(usize, Result<NewestVersion<'_>>)) {
        let auth = self.node.state.auth();
        let mut permitted = Vec::with_capacity(reads.len());
        let mut keys = Vec::with_capacity(reads.len());
        for (position, read) in reads.iter().enumerate() {
            let key = KeyRange::Single(read.key.clone());
            match auth.require_read(read.caller.principal_in(&auth), &key) {
                Ok(()) => {
                    permitted.push((position, read));
                    keys.push(&read.key[..]);
                }
                Err(rejection) => respond(position, Err(rejection.into())),
            }
        }
        let view = self.node.state.store.view();
        let revision = view.revision();
        view.newest_versions(&keys, &mut |index, version| {
            let (position, read) = permitted[index];
            let key = || KeyRange::Single(read.key.clone());
            let version = self.end_range(read.permit.started, read.caller, key, version);
            respond(position, version.map(|kv| NewestVersion { revision, kv }));
        });
    }

    /// Records a range that began at `started`, and checks whether its caller may still read it.
    fn end_range<T>(
        self,
        started: Duration,
        caller: &Caller,
        keys: impl FnOnce() -> KeyRange,
        result: mvcc::Result<T>,
    ) -> Result<T> {
        let took = self.node.clock.now().saturating_sub(started);
        self.node.metrics.observe_range(result.is_ok(), took);
        let response = result.map_err(Error::from)?;
        self.recheck(caller, |auth, principal| auth.require_read(principal, &keys()))?;
        Ok(response)
    }

    /// Returns the view for a stream of ranges, after the read barrier (unless serializable) and the permission check.
    /// Read all chunks from this view, so that they have the same revision.
    pub async fn range_view(self, request: &pb::RangeRequest, caller: &Caller) -> Result<Arc<View>> {
        if !request.serializable {
            self.node.require_voter_or_replica()?;
            self.node.read_barrier().await?;
        } else if self.is_ahead(request) {
            self.try_to_catch_up().await;
        }
        self.authorized_view(request, caller)
    }

    /// Returns whether a range names a revision that this member has not reached.
    pub fn is_ahead(self, request: &pb::RangeRequest) -> bool {
        request.revision > 0 && request.revision > self.node.state.store.view().revision().0
    }

    /// The client may have its revision from another member. A serializable read must get an answer without a quorum
    /// too, so this waits no longer than an election takes.
    async fn try_to_catch_up(self) {
        // Boxed, because the state of all reads would grow.
        let _ = Box::pin(tokio::time::timeout(
            2 * self.node.options.election_timeout,
            self.node.read_barrier(),
        ))
        .await;
    }

    /// Returns the newest view if the caller may read the range. Permissions are read first: a change of them is applied
    /// before keys that it protects.
    #[seeded_bug(
        CredentialsBug::ReadRejectedEarly,
        if request.serializable && self.node.state.auth().is_enabled() && self.node.engine.status().last_index > self.node.applied_index.get().0 {
            return Err(Rejection::AuthOldRevision.into());
        }
    )]
    fn authorized_view(self, request: &pb::RangeRequest, caller: &Caller) -> Result<Arc<View>> {
        let keys = keys_of(request);
        let auth = self.node.state.auth();
        auth.require_read(caller.principal_in(&auth), &keys)?;
        Ok(self.node.state.store.view())
    }

    /// Fails if a transaction that writes would be rejected for a permission, its size or a quota. Has no effect.
    pub fn rehearse_txn(self, request: pb::TxnRequest, caller: &Caller) -> Result<()> {
        self.node.rehearse(Request::Txn(request), caller)
    }

    /// Executes a transaction. One that only reads does not go through raft.
    pub async fn txn(self, request: pb::TxnRequest, caller: &Caller) -> Result<pb::TxnResponse> {
        RequestStats::describe_txn(&request, caller);
        self.node.require_voter_or_replica()?;
        let request = self.limit_txn(request, caller).await?;
        if !txn::is_read_only(&request) {
            return match self.node.propose(Request::Txn(request), caller).await? {
                Response::Txn(response) => Ok(response),
                other => Err(unexpected(&other)),
            };
        }
        if !txn::is_serializable(&request) {
            self.node.read_barrier().await?;
        } else if request.success.is_empty() && request.failure.is_empty() {
            // Its client has not asked for a serializable read. It usually checks that it holds a lock.
            self.node.catch_up_with_followers().await;
        } else if ranges(&request).any(|range| self.is_ahead(range)) {
            self.try_to_catch_up().await;
        }
        let leases = LeaseKeys(&self.node.state.lessor);
        let auth = self.node.state.auth();
        auth.authorize_txn(caller.principal_in(&auth), &request, &leases)?;
        let view = MeteredView {
            view: self.node.state.store.view(),
            memory: caller.memory.clone(),
        };
        let mut scans = 0;
        let inline = ranges(&request).all(|range| {
            scans += usize::from(!range.range_end.is_empty());
            is_short(range, &view.view) && scans <= SHORT_SCANS_MAX
        });
        let inline = inline && request.compare.iter().all(|compare| compare.range_end.is_empty());
        self.node.metrics.txns.inc();
        let (response, request) = match inline && !may_block(caller) {
            true => (txn::read_only(&view, &request), request),
            false => {
                self.node
                    .blocking_read(move || (txn::read_only(&view, &request), request))
                    .await?
            }
        };
        let response = response.map_err(Error::from)?;
        self.recheck(caller, |auth, principal| {
            auth.authorize_txn(principal, &request, &leases)
        })?;
        Ok(response)
    }

    /// Compacts the history. With `physical`, returns after this member has removed it from the store. Needs root.
    pub async fn compact(
        self,
        request: pb::CompactionRequest,
        caller: &Caller,
    ) -> Result<pb::CompactionResponse> {
        self.node.authorize_root(caller)?;
        let (revision, physical) = (Revision(request.revision), request.physical);
        let response = self.node.propose(Request::Compaction(request), caller).await?;
        let Response::Compaction(response) = response else {
            return Err(unexpected(&response));
        };
        if physical {
            let (sender, finished) = oneshot::channel();
            let done = Box::new(move || {
                let _ = sender.send(());
            });
            self.node.state.store.on_compaction_finished(revision, done);
            finished.await.map_err(|_| Rejection::Stopped)?;
        }
        Ok(response)
    }

    /// Returns the parts of a range that the caller may read, in order. Rejects a caller that may read none of it.
    pub fn readable(self, keys: &KeyRange, caller: &Caller) -> Result<Vec<KeyRange>> {
        let auth = self.node.state.auth();
        Ok(auth.readable(caller.principal_in(&auth), keys)?)
    }

    /// Rejects a watch of keys that the caller may not read. Pass the range exactly as it will be watched.
    pub fn authorize_watch(self, keys: &KeyRange, caller: &Caller) -> Result<()> {
        let auth = self.node.state.auth();
        Ok(auth.require_read(caller.principal_in(&auth), keys)?)
    }

    /// Repeats the permission check of a read if users or roles have changed since its caller was identified.
    fn recheck(
        self,
        caller: &Caller,
        check: impl FnOnce(&AuthSnapshot, Principal<'_>) -> Result<(), Rejection>,
    ) -> Result<(), Rejection> {
        let auth = self.node.state.auth();
        if !auth.is_enabled() || caller.auth_revision == auth.revision() {
            return Ok(());
        }
        let principal = caller.principal_in(&auth);
        // Also fails for an anonymous caller, whose revision is 0, if authentication was enabled meanwhile.
        if principal.revision != auth.revision() {
            return Err(Rejection::AuthOldRevision);
        }
        check(&auth, principal)
    }
}

fn keys_of(request: &pb::RangeRequest) -> KeyRange {
    KeyRange::new(request.key.clone(), request.range_end.clone())
}

fn may_block(caller: &Caller) -> bool {
    caller.memory.as_ref().is_some_and(|memory| memory.may_block())
}

/// Returns the ranges in both branches of a transaction that only reads.
fn ranges(request: &pb::TxnRequest) -> impl Iterator<Item = &pb::RangeRequest> {
    request
        .success
        .iter()
        .chain(&request.failure)
        .filter_map(|op| match &op.request {
            Some(pb::request_op::Request::RequestRange(range)) => Some(range),
            _ => None,
        })
}

/// Returns whether a range reads only a few keys and skips few others. Other ranges could delay the requests of the same
/// thread.
fn is_short(request: &pb::RangeRequest, view: &View) -> bool {
    let filtered = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ] != [0; 4];
    // A filter or a sort visits all keys, whatever the limit. Locks and elections use both.
    let has_few_keys = || {
        let keys = KeyRange::new(request.key.clone(), request.range_end.clone());
        request.revision <= 0 && view.count_max(&keys) <= SHORT_KEYS_MAX
    };
    let is_limited = (1..=SHORT_LIMIT).contains(&request.limit)
        && (!filtered && request.sort_order == 0 || has_few_keys());
    request.range_end.is_empty() || request.count_only || is_limited
}
