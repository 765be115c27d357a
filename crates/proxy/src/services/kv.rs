//! Keys: the namespace, and the cache for serializable reads.

use crate::call::unary::Call;
use crate::proxy::Proxy;
use crate::range_cache::CacheKey;
use crate::upstream::Retry;
use api::methods::Rpc;
use api::status::rejected;
use model::KeyRange;
use model::pb::etcdserverpb::request_op::Request as Operation;
use model::pb::etcdserverpb::*;
use std::sync::Arc;
use tonic::Status;

/// Handles a read.
pub(crate) async fn range(call: Arc<Call>, request: RangeRequest) -> Result<RangeResponse, Status> {
    let proxy = &*call.proxy;
    // Other reads may not be stale.
    let is_cached = request.serializable && !proxy.ordered_reads;
    let newest = proxy.upstream.newest_revision();
    let mut cached = None;
    if is_cached {
        let key = CacheKey::new(call.token(), &request);
        let now = proxy.now();
        let mut cache = proxy.cache.lock();
        if let Some(response) = cache.get(&key, now) {
            proxy.metrics.cache_hits.inc();
            return Ok(response);
        }
        cached = Some((key, cache.begin_read(now, newest)));
    }
    let mut sent = request.clone();
    proxy.namespace.range(&mut sent).map_err(rejected)?;
    if proxy.ordered_reads {
        // The first read finds out where the cluster is.
        sent.serializable &= newest > 0;
    }
    let check = |response: &RangeResponse| {
        let revision = response.header.as_ref().map_or(0, |header| header.revision);
        match proxy.ordered_reads && sent.serializable && revision < newest {
            true => Err(Status::unavailable(
                "all members are behind an earlier read; try again",
            )),
            false => Ok(()),
        }
    };
    let mut response = call.send_as(Rpc::Range, &sent, Retry::Idempotent, check).await?;
    proxy.upstream.record_revision(response.header.as_ref());
    proxy.namespace.strip_all(&mut response.kvs);
    if let Some((key, start)) = cached {
        proxy.metrics.cache_misses.inc();
        proxy.cache.lock().insert(key, &request, &response, start);
    }
    Ok(response)
}

/// Ranges that a call may write. Removes their responses from the cache at the end of the call, also if it fails or the
/// client cancels it: the cluster may have executed it.
pub(crate) struct Written<'a> {
    proxy: &'a Proxy,
    ranges: Vec<KeyRange>,
}

impl Written<'_> {
    /// Call before sending the request.
    pub(crate) fn new(proxy: &Proxy, ranges: Vec<KeyRange>) -> Written<'_> {
        Written { proxy, ranges }
    }
}

impl Drop for Written<'_> {
    fn drop(&mut self) {
        if self.ranges.is_empty() {
            return;
        }
        let mut cache = self.proxy.cache.lock();
        for range in self.ranges.drain(..) {
            cache.invalidate(range);
        }
    }
}

/// Handles a write of one key.
pub(crate) async fn put(call: Arc<Call>, mut request: PutRequest) -> Result<PutResponse, Status> {
    let proxy = &*call.proxy;
    let _written = Written::new(proxy, vec![KeyRange::Single(request.key.clone())]);
    proxy.namespace.put(&mut request).map_err(rejected)?;
    let mut response: PutResponse = call.send(&request, Retry::Unsent).await?;
    proxy.upstream.record_revision(response.header.as_ref());
    proxy.namespace.strip(&mut response.prev_kv);
    Ok(response)
}

/// Handles a deletion.
pub(crate) async fn delete_range(
    call: Arc<Call>,
    mut request: DeleteRangeRequest,
) -> Result<DeleteRangeResponse, Status> {
    let proxy = &*call.proxy;
    let range = KeyRange::new(request.key.clone(), request.range_end.clone());
    let _written = Written::new(proxy, vec![range]);
    proxy.namespace.delete(&mut request).map_err(rejected)?;
    let mut response: DeleteRangeResponse = call.send(&request, Retry::Unsent).await?;
    proxy.upstream.record_revision(response.header.as_ref());
    proxy.namespace.strip_all(&mut response.prev_kvs);
    Ok(response)
}

/// Handles a transaction.
pub(crate) async fn txn(call: Arc<Call>, mut request: TxnRequest) -> Result<TxnResponse, Status> {
    let proxy = &*call.proxy;
    let mut ranges = Vec::new();
    collect_writes(&request, &mut ranges);
    proxy.namespace.txn(&mut request).map_err(rejected)?;
    let retry = match ranges.is_empty() {
        true => Retry::Idempotent,
        false => Retry::Unsent,
    };
    let _written = Written::new(proxy, ranges);
    let mut response: TxnResponse = call.send(&request, retry).await?;
    proxy.upstream.record_revision(response.header.as_ref());
    proxy.namespace.strip_responses(&mut response.responses);
    Ok(response)
}

/// Collects the ranges that a transaction may write, whatever its comparisons yield.
fn collect_writes(request: &TxnRequest, written: &mut Vec<KeyRange>) {
    for op in request.success.iter().chain(&request.failure) {
        match &op.request {
            Some(Operation::RequestPut(put)) => written.push(KeyRange::Single(put.key.clone())),
            Some(Operation::RequestDeleteRange(delete)) => {
                written.push(KeyRange::new(delete.key.clone(), delete.range_end.clone()));
            }
            Some(Operation::RequestTxn(txn)) => collect_writes(txn, written),
            Some(Operation::RequestRange(_)) | None => {}
        }
    }
}
