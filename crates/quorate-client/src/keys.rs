//! Reads and writes.

use crate::{Client, KeyValue, Result, Snapshot};
use bytes::Bytes;
use model::pb::etcdserverpb::compare::{CompareTarget, TargetUnion};
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, ResponseHeader, TxnRequest,
};
use model::{KeyRange, Rejection};
use rpc_client::Lane;

/// The size that the pages of a list aim for.
const PAGE_BYTES: usize = 512 << 10;

/// What a read does when the cluster is unavailable.
#[derive(Clone, Copy)]
pub(crate) enum Outage {
    Fail,
    Outlast,
}

/// # Keys
impl Client {
    /// Returns the current version of a key.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<KeyValue>> {
        Ok(self.read(bytes(key)).await?.0)
    }

    /// Returns all keys that start with `prefix`, as of one revision.
    pub async fn list(&self, prefix: impl AsRef<[u8]>) -> Result<Snapshot> {
        Ok(self
            .read_all(
                &KeyRange::prefix(bytes(prefix)),
                &Snapshot::default(),
                Outage::Fail,
            )
            .await?)
    }

    /// Writes a key, and returns the revision of the write.
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<i64> {
        let request = put(key, value);
        Ok(revision(
            self.write(|raw| async move { raw.put(request).await })
                .await?
                .header,
        ))
    }

    /// Deletes a key, and returns whether it existed.
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<bool> {
        let request = delete(key);
        Ok(self
            .write(|raw| async move { raw.delete_range(request).await })
            .await?
            .deleted
            > 0)
    }

    /// Writes a key only if nobody has changed it since you read `current`. With `None`, the key must not exist. Returns
    /// whether it was written.
    ///
    /// ```no_run
    /// # async fn example(client: quorate_client::Client) -> Result<(), Box<dyn std::error::Error>> {
    /// loop {
    ///     let current = client.get("visits").await?;
    ///     let visits: u64 = current.as_ref().map_or(Ok(0), |kv| kv.text().parse())?;
    ///     if client.compare_and_swap("visits", current.as_ref(), (visits + 1).to_string()).await? {
    ///         break;
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    pub async fn compare_and_swap(
        &self,
        key: impl AsRef<[u8]>,
        current: Option<&KeyValue>,
        value: impl AsRef<[u8]>,
    ) -> Result<bool> {
        let request = swap(current, put(key, value));
        Ok(self
            .write(|raw| async move { raw.txn(request).await })
            .await?
            .succeeded)
    }

    /// Returns a key, and the cluster's revision.
    pub(crate) async fn read(&self, key: Bytes) -> rpc_client::Result<(Option<KeyValue>, i64)> {
        let response = self
            .raw
            .range(RangeRequest {
                key,
                ..RangeRequest::default()
            })
            .await?;
        Ok((
            response.kvs.first().map(KeyValue::decode).transpose()?,
            revision(response.header),
        ))
    }

    /// Returns the cluster's revision. Needs only the permission to read `range`.
    pub(crate) async fn revision(&self, range: &KeyRange) -> rpc_client::Result<i64> {
        let request = RangeRequest {
            key: range.start().clone(),
            count_only: true,
            ..RangeRequest::default()
        };
        Ok(revision(self.raw.range(request).await?.header))
    }

    /// Reads a range in pages. The result shares the memory of unchanged keys with `previous`.
    pub(crate) async fn read_all(
        &self,
        range: &KeyRange,
        previous: &Snapshot,
        outage: Outage,
    ) -> rpc_client::Result<Snapshot> {
        let mut request = RangeRequest {
            key: range.start().clone(),
            range_end: range.range_end(),
            limit: 32,
            ..RangeRequest::default()
        };
        let mut found: Vec<KeyValue> = Vec::new();
        loop {
            let mut attempts = 0;
            let mut read = || {
                attempts += 1;
                self.raw.range(request.clone())
            };
            let page = match outage {
                Outage::Fail => read().await,
                Outage::Outlast => self.raw.persist(Lane::Bulk, read).await,
            };
            let is_gone = |error: &rpc_client::Error| {
                error.is(Rejection::Compacted) || error.is(Rejection::FutureRevision)
            };
            // After an outage, the revision may be that of a restored cluster.
            if (attempts > 1 && request.revision != 0) || page.as_ref().is_err_and(is_gone) {
                (request.key, request.revision) = (range.start().clone(), 0);
                found.clear();
                continue;
            }
            let page = match page {
                // The values have become larger, and the member or the client has no room for so many.
                Err(error) if error.is_too_large() && request.limit > 1 => {
                    request.limit = (request.limit / 8).max(1);
                    continue;
                }
                page => page?,
            };
            if request.revision == 0 {
                request.revision = revision(page.header);
            }
            for encoded in &page.kvs {
                let kv = KeyValue::decode(encoded)?;
                found.push(
                    previous
                        .get(kv.key())
                        .filter(|old| **old == kv)
                        .cloned()
                        .unwrap_or(kv),
                );
            }
            let Some(last) = found.last().filter(|_| page.more) else {
                return Ok(Snapshot::new(&found, request.revision));
            };
            request.key = [last.key(), &[0]].concat().into();
            let size: usize = page.kvs.iter().map(Bytes::len).sum();
            request.limit = ((PAGE_BYTES * page.kvs.len() / size.max(1)) as i64).clamp(1, request.limit * 8);
        }
    }
}

pub(crate) fn bytes(data: impl AsRef<[u8]>) -> Bytes {
    Bytes::copy_from_slice(data.as_ref())
}

pub(crate) fn revision(header: Option<ResponseHeader>) -> i64 {
    header.map_or(0, |header| header.revision)
}

pub(crate) fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> PutRequest {
    PutRequest {
        key: bytes(key),
        value: bytes(value),
        ..PutRequest::default()
    }
}

pub(crate) fn delete(key: impl AsRef<[u8]>) -> DeleteRangeRequest {
    DeleteRangeRequest {
        key: bytes(key),
        ..DeleteRangeRequest::default()
    }
}

pub(crate) fn swap(current: Option<&KeyValue>, put: PutRequest) -> TxnRequest {
    let unchanged = Compare {
        key: put.key.clone(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(current.map_or(0, KeyValue::revision))),
        ..Compare::default()
    };
    only_if(unchanged, Request::RequestPut(put))
}

pub(crate) fn only_if(condition: Compare, write: Request) -> TxnRequest {
    TxnRequest {
        compare: vec![condition],
        success: vec![RequestOp { request: Some(write) }],
        failure: Vec::new(),
    }
}
