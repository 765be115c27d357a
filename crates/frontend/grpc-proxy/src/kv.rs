//! Keys: the namespace, and the cache for serializable reads.

use crate::proxy::Proxy;
use crate::range_cache::CacheKey;
use crate::upstream::Retry;
use crate::watches::token;
use api::etcdserverpb::kv_client::KvClient;
use api::etcdserverpb::lease_client::LeaseClient;
use model::pb::etcdserverpb::request_op::Request as Operation;
use model::pb::etcdserverpb::*;
use model::{KeyRange, Rejection};
use prost::Message;
use std::sync::Arc;
use tonic::metadata::MetadataMap;
use tonic::transport::Channel;
use tonic::{Code, Extensions, Request, Status};

/// Handles a read.
pub async fn range(proxy: Arc<Proxy>, request: Request<RangeRequest>) -> Result<RangeResponse, Status> {
    let (metadata, _, request) = request.into_parts();
    // Other reads may not be stale.
    let is_cached = request.serializable && !proxy.ordered_reads;
    let newest = proxy.upstream.newest_revision();
    let mut cached = None;
    if is_cached {
        let key = CacheKey::new(token(&metadata), &request);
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
    proxy.check_size(&sent)?;
    if proxy.ordered_reads {
        // The first read finds out where the cluster is.
        sent.serializable &= newest > 0;
    }
    let call = |channel| {
        let request = with_metadata(&metadata, sent.clone());
        async {
            let response: RangeResponse = client(&proxy, channel).range(request).await?.into_inner();
            let revision = response.header.as_ref().map_or(0, |header| header.revision);
            match proxy.ordered_reads && sent.serializable && revision < newest {
                true => Err(Status::unavailable(
                    "all members are behind an earlier read; try again",
                )),
                false => Ok(response),
            }
        }
    };
    let mut response: RangeResponse = proxy.upstream.call(Retry::Idempotent, call).await?;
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
pub struct Written<'a> {
    proxy: &'a Proxy,
    ranges: Vec<KeyRange>,
}

impl Written<'_> {
    /// Call before sending the request.
    pub fn new(proxy: &Proxy, ranges: Vec<KeyRange>) -> Written<'_> {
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
pub async fn put(proxy: Arc<Proxy>, request: Request<PutRequest>) -> Result<PutResponse, Status> {
    let (metadata, _, mut request) = request.into_parts();
    let _written = Written::new(&proxy, vec![KeyRange::Single(request.key.clone())]);
    proxy.namespace.put(&mut request).map_err(rejected)?;
    proxy.check_size(&request)?;
    let call = |channel| {
        let request = with_metadata(&metadata, request.clone());
        async { Ok(client(&proxy, channel).put(request).await?.into_inner()) }
    };
    let mut response: PutResponse = proxy.upstream.call(Retry::Unsent, call).await?;
    proxy.upstream.record_revision(response.header.as_ref());
    proxy.namespace.strip(&mut response.prev_kv);
    Ok(response)
}

/// Handles a deletion.
pub async fn delete_range(
    proxy: Arc<Proxy>,
    request: Request<DeleteRangeRequest>,
) -> Result<DeleteRangeResponse, Status> {
    let (metadata, _, mut request) = request.into_parts();
    let range = KeyRange::new(request.key.clone(), request.range_end.clone());
    let _written = Written::new(&proxy, vec![range]);
    proxy.namespace.delete(&mut request).map_err(rejected)?;
    proxy.check_size(&request)?;
    let call = |channel| {
        let request = with_metadata(&metadata, request.clone());
        async { Ok(client(&proxy, channel).delete_range(request).await?.into_inner()) }
    };
    let mut response: DeleteRangeResponse = proxy.upstream.call(Retry::Unsent, call).await?;
    proxy.upstream.record_revision(response.header.as_ref());
    proxy.namespace.strip_all(&mut response.prev_kvs);
    Ok(response)
}

/// Handles a transaction.
pub async fn txn(proxy: Arc<Proxy>, request: Request<TxnRequest>) -> Result<TxnResponse, Status> {
    let (metadata, _, mut request) = request.into_parts();
    let mut ranges = Vec::new();
    collect_writes(&request, &mut ranges);
    proxy.namespace.txn(&mut request).map_err(rejected)?;
    proxy.check_size(&request)?;
    let retry = match ranges.is_empty() {
        true => Retry::Idempotent,
        false => Retry::Unsent,
    };
    let _written = Written::new(&proxy, ranges);
    let call = |channel| {
        let request = with_metadata(&metadata, request.clone());
        async { Ok(client(&proxy, channel).txn(request).await?.into_inner()) }
    };
    let mut response: TxnResponse = proxy.upstream.call(retry, call).await?;
    proxy.upstream.record_revision(response.header.as_ref());
    proxy.namespace.strip_responses(&mut response.responses);
    Ok(response)
}

/// Handles a compaction.
pub async fn compact(
    proxy: Arc<Proxy>,
    request: Request<CompactionRequest>,
) -> Result<CompactionResponse, Status> {
    let (metadata, _, request) = request.into_parts();
    // Reads at compacted revisions must fail from now on.
    let _written = Written::new(&proxy, vec![KeyRange::all()]);
    let call = |channel| {
        let request = with_metadata(&metadata, request);
        async { Ok(client(&proxy, channel).compact(request).await?.into_inner()) }
    };
    proxy.upstream.call(Retry::Unsent, call).await
}

/// Handles a request for the remaining time of a lease, whose keys can be outside the namespace.
pub async fn lease_time_to_live(
    proxy: Arc<Proxy>,
    request: Request<LeaseTimeToLiveRequest>,
) -> Result<LeaseTimeToLiveResponse, Status> {
    let (metadata, _, request) = request.into_parts();
    let call = |channel: Channel| {
        let request = with_metadata(&metadata, request);
        let mut client =
            LeaseClient::new(channel).max_decoding_message_size(proxy.upstream.options().response_bytes_max);
        async move { Ok(client.lease_time_to_live(request).await?.into_inner()) }
    };
    let mut response: LeaseTimeToLiveResponse = proxy.upstream.call(Retry::Idempotent, call).await?;
    let keys = std::mem::take(&mut response.keys);
    response.keys = keys
        .iter()
        .filter_map(|key| proxy.namespace.strip_key(key))
        .collect();
    Ok(response)
}

fn client(proxy: &Proxy, channel: Channel) -> KvClient<Channel> {
    KvClient::new(channel).max_decoding_message_size(proxy.upstream.options().response_bytes_max)
}

/// Adds the client's metadata to a request: token, deadline and version. Not the encodings, which are those of its
/// connection.
pub(crate) fn with_metadata<T>(metadata: &MetadataMap, message: T) -> Request<T> {
    let mut metadata = metadata.clone();
    metadata.remove("grpc-encoding");
    metadata.remove("grpc-accept-encoding");
    Request::from_parts(metadata, Extensions::default(), message)
}

fn rejected(rejection: Rejection) -> Status {
    Status::new(Code::from_i32(rejection.code() as i32), rejection.message())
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

impl Proxy {
    /// Checks a request against `--max-send-bytes`. The error is that of Go's client.
    pub(crate) fn check_size(&self, message: &impl Message) -> Result<(), Status> {
        let (bytes, bytes_max) = (message.encoded_len(), self.upstream.options().request_bytes_max);
        match bytes > bytes_max {
            true => Err(too_large(bytes, bytes_max)),
            false => Ok(()),
        }
    }
}

/// Returns the error of Go's client for a request above its limit.
pub(crate) fn too_large(bytes: usize, bytes_max: usize) -> Status {
    Status::resource_exhausted(format!(
        "trying to send message larger than max ({bytes} vs. {bytes_max})"
    ))
}
