//! Whether a cluster still has the history that a watch has followed.
//!
//! A cluster that is restored from a snapshot can hand out revisions a second time. It accepts a watch that resumes in
//! its future, and sends nothing until it gets there. So a watch checks the cluster each time it resumes. The check is a
//! linearizable read, because the header of a member that merely lags looks the same.

use crate::error::HISTORY_REPLACED;
use crate::{ClientBug, Result, kv};
use bytes::Bytes;
use model::Rejection;
use model::pb::etcdserverpb::{
    RangeRequest, RangeResponse, ResponseHeader, WatchCreateRequest, WatchResponse,
};
use model::pb::mvccpb::KeyValue;
use model::pb::mvccpb::event::EventType;
use seeded_bugs::seeded_bug;
use std::hash::{DefaultHasher, Hash, Hasher};

/// What a watch has seen of its cluster.
#[derive(Default, Debug)]
pub struct Continuity {
    header: Option<ResponseHeader>,
    last_event: Option<Witness>,
}

/// An event that the cluster must still have. It exposes a restored cluster that has already passed the old revision.
#[derive(Debug)]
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
            self.last_event = Some(Witness {
                // A slice would keep the whole response in memory.
                key: Bytes::copy_from_slice(&event.kv.key),
                revision: event.kv.mod_revision,
                digest: (event.kind == EventType::Put).then(|| digest(&event.kv)),
            });
        }
    }

    /// Returns the response that ends the watch if it cannot resume with `request`. To programs, it looks like a
    /// compaction, after which they read everything again. Call this once the new stream is open. Errors are transient.
    #[seeded_bug(ClientBug::ResumesAfterRestore, return Ok(None))]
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
        let went_back = header.revision < seen.revision.min(request.start_revision)
            || (1..seen.raft_term).contains(&header.raft_term);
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

    /// Returns the cluster's current header, and whether it lacks the last event.
    async fn examine<F>(
        &self,
        key: &Bytes,
        read: impl Fn(RangeRequest) -> F,
    ) -> Result<(Option<ResponseHeader>, bool)>
    where
        F: Future<Output = Result<RangeResponse>>,
    {
        let mut lacks_event = false;
        if let Some(event) = &self.last_event {
            let request = RangeRequest {
                key: event.key.clone(),
                revision: event.revision,
                ..RangeRequest::default()
            };
            match read(request).await {
                Ok(response) => {
                    let found = kv::key_values(&response.kvs)?.first().map(digest);
                    return Ok((response.header, found != event.digest));
                }
                Err(error) if error.is(Rejection::FutureRevision) => lacks_event = true,
                Err(error) if error.is(Rejection::Compacted) => {}
                Err(error) => return Err(error),
            }
        }
        let request = RangeRequest {
            key: key.clone().max(Bytes::from_static(&[0])),
            count_only: true,
            ..RangeRequest::default()
        };
        Ok((read(request).await?.header, lacks_event))
    }
}

/// Reads only the start of a large value, because this runs for every response.
fn digest(kv: &KeyValue) -> u64 {
    let mut hasher = DefaultHasher::new();
    let start = &kv.value[..kv.value.len().min(1024)];
    (kv.mod_revision, kv.value.len(), start).hash(&mut hasher);
    hasher.finish()
}
