//! Whether a cluster still has the history that a watch has followed.
//!
//! A cluster that is restored from a snapshot can hand out revisions a second time. It accepts a watch that resumes in
//! its future, and sends nothing until it gets there. So a watch checks the cluster each time it resumes. The check is a
//! linearizable read, because the header of a member that merely lags looks the same. The term in a header proves
//! nothing: after a snapshot from its leader, etcd shows an old one until the next write.

use crate::error::HISTORY_REPLACED;
use crate::{Result, kv};
use bytes::Bytes;
use model::Rejection;
use model::pb::etcdserverpb::{
    RangeRequest, RangeResponse, ResponseHeader, WatchCreateRequest, WatchResponse,
};
use model::pb::mvccpb::KeyValue;
use model::pb::mvccpb::event::EventType;
use std::hash::{DefaultHasher, Hash, Hasher};

/// What one or more watches have seen of their cluster.
#[derive(Clone, Default, Debug)]
pub struct Continuity {
    header: Option<ResponseHeader>,
    last_put: Option<Witness>,
    /// A weaker witness, because a restored cluster may never have had the key.
    last_deletion: Option<Witness>,
}

/// An event that the cluster must still have. It exposes a restored cluster that has already passed the old revision.
#[derive(Clone, Debug)]
struct Witness {
    key: Bytes,
    revision: i64,
    /// `None` for a deletion.
    digest: Option<u64>,
}

impl Continuity {
    /// Returns whether [`Continuity::check`] has made this response.
    pub fn has_ended(response: &WatchResponse) -> bool {
        response.cancel_reason == HISTORY_REPLACED
    }

    /// Takes each response of the watch.
    pub fn observe(&mut self, response: &WatchResponse) {
        // A member that lags does not take back what another one has shown.
        let headers = self.header.into_iter().chain(response.header);
        self.header = headers.max_by_key(|header| header.revision);
        if let Some(Ok(event)) = response.events.last().map(kv::event) {
            let last = match event.kind {
                EventType::Put => &mut self.last_put,
                EventType::Delete => &mut self.last_deletion,
            };
            if last
                .as_ref()
                .is_none_or(|last| last.revision < event.kv.mod_revision)
            {
                *last = Some(Witness {
                    // A slice would keep the whole response in memory.
                    key: Bytes::copy_from_slice(&event.kv.key),
                    revision: event.kv.mod_revision,
                    digest: (event.kind == EventType::Put).then(|| digest(&event.kv)),
                });
            }
        }
    }

    /// Returns the response that ends the watch if it cannot resume with `request`. To programs, it looks like a
    /// compaction, after which they read everything again. Call this once the new stream is open. Errors are transient.
    pub async fn check<F>(
        &self,
        request: &WatchCreateRequest,
        read: impl Fn(RangeRequest) -> F,
    ) -> Result<Option<WatchResponse>>
    where
        F: Future<Output = Result<RangeResponse>>,
    {
        let Some(seen) = self.header else {
            return Ok(None);
        };
        let (header, lacks_event) = match self.examine(&request.key, read).await {
            Err(error) if error.is_transient() => return Err(error),
            Ok((Some(header), lacks_event)) => (header, lacks_event),
            // The watch itself reports a denied permission or an expired token.
            _ => return Ok(None),
        };
        // Proxies leave some fields of their own headers empty.
        let is_other_cluster =
            seen.cluster_id.min(header.cluster_id) != 0 && seen.cluster_id != header.cluster_id;
        let went_back = header.revision < seen.revision.min(request.start_revision);
        Ok(
            (lacks_event || is_other_cluster || went_back).then(|| WatchResponse {
                header: Some(header),
                canceled: true,
                compact_revision: header.revision.max(1),
                cancel_reason: HISTORY_REPLACED.to_owned(),
                ..WatchResponse::default()
            }),
        )
    }

    /// Returns the cluster's current header, and whether it lacks one of the last events.
    async fn examine<F>(
        &self,
        key: &Bytes,
        read: impl Fn(RangeRequest) -> F,
    ) -> Result<(Option<ResponseHeader>, bool)>
    where
        F: Future<Output = Result<RangeResponse>>,
    {
        let (mut header, mut lacks_event) = (None, false);
        for event in self.last_put.iter().chain(&self.last_deletion) {
            let request = RangeRequest {
                key: event.key.clone(),
                revision: event.revision,
                ..RangeRequest::default()
            };
            match read(request).await {
                Ok(response) => {
                    lacks_event |= kv::key_values(&response.kvs)?.first().map(digest) != event.digest;
                    header = response.header;
                }
                Err(error) if error.is(Rejection::FutureRevision) => lacks_event = true,
                // The event may be from another watch, whose permission has been revoked.
                Err(error) if error.is(Rejection::Compacted) || error.is(Rejection::PermissionDenied) => {}
                Err(error) => return Err(error),
            }
        }
        if header.is_none() {
            header = read(read_header(key)).await?.header;
        }
        Ok((header, lacks_event))
    }
}

/// Returns the cheapest linearizable read that a user who may watch from `key` is allowed.
pub(super) fn read_header(key: &Bytes) -> RangeRequest {
    RangeRequest {
        key: key.clone().max(Bytes::from_static(&[0])),
        count_only: true,
        ..RangeRequest::default()
    }
}

/// Reads only the start of a large value, because this runs for every response.
fn digest(kv: &KeyValue) -> u64 {
    let mut hasher = DefaultHasher::new();
    let start = &kv.value[..kv.value.len().min(1024)];
    (kv.mod_revision, kv.value.len(), start).hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a watch ends after a failover to a member of etcd that has just caught up from a snapshot.
    #[tokio::test]
    async fn only_a_lower_revision_or_another_cluster_is_a_restore() {
        let header = |cluster_id, revision, raft_term| ResponseHeader {
            cluster_id,
            revision,
            raft_term,
            member_id: 1,
        };
        let mut continuity = Continuity::default();
        continuity.observe(&WatchResponse {
            header: Some(header(7, 100, 5)),
            ..WatchResponse::default()
        });
        let request = WatchCreateRequest {
            start_revision: 101,
            ..WatchCreateRequest::default()
        };
        for (found, is_restore) in [
            (header(7, 100, 2), false),
            (header(7, 99, 5), true),
            (header(8, 100, 5), true),
        ] {
            let read = async |_| {
                Ok(RangeResponse {
                    header: Some(found),
                    ..RangeResponse::default()
                })
            };
            let ended = continuity.check(&request, read).await.unwrap();
            assert_eq!(ended.is_some(), is_restore, "{found:?}");
        }
    }
}
