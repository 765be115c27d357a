//! Streams a range in chunks of one revision, so that neither side holds the whole response. A chunk ends after the key
//! that reaches the size limit of a request.
//!
//! Each chunk is read from the newest view, because a view that waited for the client would keep compacted history on
//! disk. A compaction beyond the revision ends the stream, as in etcd.

use crate::messages::responses::Responses;
use crate::shared::Shared;
use bytes::Bytes;
use futures::stream;
use model::KeyRange;
use model::pb::etcdserverpb as pb;
use mvcc::{Read, View};
use std::sync::Arc;
use tonic::Status;

/// Number of keys in the first chunk.
const FIRST_KEYS: usize = 10;
/// Maximum number of keys read on the RPC thread.
const INLINE_KEYS: usize = 80;

struct Stream {
    shared: Arc<Shared>,
    range: KeyRange,
    next_key: Option<Bytes>,
    revision: i64,
    keys_only: bool,
    /// Number of keys still to be sent; `None` for no limit.
    remaining: Option<usize>,
    chunk_keys: usize,
    header_revision: i64,
    sent: i64,
    ended: bool,
}

/// Returns the responses to a validated request. `view` must be recent enough for it.
pub(super) fn chunks(
    shared: Arc<Shared>,
    view: &View,
    request: pb::RangeRequest,
) -> Responses<pb::RangeStreamResponse> {
    let revision = if request.revision > 0 {
        request.revision
    } else {
        view.revision().0
    };
    if let Err(error) = view.check_revision(revision) {
        return Box::pin(stream::iter([Err(read_error(error))]));
    }
    let state = Stream {
        range: KeyRange::new(request.key, request.range_end),
        next_key: None,
        revision,
        keys_only: request.keys_only,
        remaining: if request.count_only {
            Some(0)
        } else {
            usize::try_from(request.limit).ok().filter(|n| *n > 0)
        },
        chunk_keys: FIRST_KEYS,
        header_revision: view.revision().0,
        sent: 0,
        ended: false,
        shared,
    };
    Box::pin(stream::try_unfold(state, |mut state| async move {
        if state.ended {
            return Ok::<_, Status>(None);
        }
        if state.chunk_keys <= INLINE_KEYS {
            return Ok(Some((state.next()?, state)));
        }
        // Reading more keys would delay the other streams of this thread.
        tokio::task::spawn_blocking(move || Ok(Some((state.next()?, state))))
            .await
            .map_err(|error| Status::unknown(error.to_string()))?
    }))
}

/// Splits a complete response into chunks of the usual size.
pub(super) fn split(shared: &Shared, mut response: pb::RangeResponse) -> Responses<pb::RangeStreamResponse> {
    let bytes_max = shared.options.request_bytes_max;
    let mut kvs = std::mem::take(&mut response.kvs).into_iter().peekable();
    let mut end = Some(response);
    let chunks = std::iter::from_fn(move || {
        let mut bytes = 0;
        let mut chunk = Vec::new();
        while bytes < bytes_max
            && let Some(kv) = kvs.next()
        {
            bytes += kv.len();
            chunk.push(kv);
        }
        let response = match kvs.peek() {
            Some(_) => pb::RangeResponse::default(),
            // Returns `None` after the last chunk.
            None => end.take()?,
        };
        Some(Ok(pb::RangeStreamResponse {
            range_response: Some(pb::RangeResponse {
                kvs: chunk,
                ..response
            }),
        }))
    });
    Box::pin(stream::iter(chunks))
}

impl Stream {
    fn next(&mut self) -> Result<pb::RangeStreamResponse, Status> {
        let view = self.shared.node.view();
        let limit = self
            .remaining
            .map_or(self.chunk_keys, |remaining| remaining.min(self.chunk_keys));
        let chunk = match limit {
            0 => mvcc::RangeChunk {
                kvs: Vec::new(),
                next: None,
            },
            _ => view
                .chunk(
                    &self.range,
                    self.next_key.as_ref(),
                    self.revision,
                    limit,
                    self.shared.options.request_bytes_max,
                    self.keys_only,
                )
                .map_err(read_error)?,
        };
        let bytes: usize = chunk.kvs.iter().map(Bytes::len).sum();
        if bytes < self.shared.options.request_bytes_max / 2 {
            self.chunk_keys = self.chunk_keys.saturating_mul(2);
        }
        self.sent += chunk.kvs.len() as i64;
        if let Some(remaining) = &mut self.remaining {
            *remaining -= chunk.kvs.len().min(*remaining);
        }
        self.next_key = chunk.next;
        let mut response = pb::RangeResponse {
            kvs: chunk.kvs,
            ..Default::default()
        };
        if self.next_key.is_none() || self.remaining == Some(0) {
            self.ended = true;
            response.count = view.count(&self.range, self.revision).map_err(read_error)? as i64;
            response.more = limit > 0 && response.count > self.sent;
            let mut header = Some(pb::ResponseHeader {
                revision: self.header_revision,
                ..Default::default()
            });
            self.shared.fill(&mut header);
            response.header = header;
        }
        Ok(pb::RangeStreamResponse {
            range_response: Some(response),
        })
    }
}

/// Returns the status for a failed read.
pub(super) fn read_error(error: mvcc::Error) -> Status {
    match error {
        mvcc::Error::Rejected(rejection) => crate::status::rejected(rejection),
        error => Status::unknown(error.to_string()),
    }
}
