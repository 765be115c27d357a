//! Streams the results of queries that read many keys.

use crate::caller::Credentials;
use crate::messages::responses::Responses;
use crate::services::range_stream::read_error;
use crate::shared::Shared;
use crate::status::status;
use admission::memory::{Charge, ConnectionMemory};
use futures::stream;
use model::KeyRange;
use model::pb::etcdserverpb::ResponseHeader;
use mvcc::View;
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Status;

/// Maximum time between two responses, so that clients can show progress.
const RESPONSE_INTERVAL: Duration = Duration::from_secs(1);

/// A query that runs in slices.
pub(super) trait Query: Send + 'static {
    /// Response to the client.
    type Response: Message + 'static;

    /// Runs the next slice for the keys that the caller may read. Returns whether there is a result to send.
    fn run_slice(&mut self, view: &View, keys: &[KeyRange]) -> mvcc::Result<bool>;

    /// Returns whether the last slice was the end.
    fn is_done(&self) -> bool;

    /// Takes the results since the last response.
    fn response(&mut self, header: ResponseHeader, restricted: bool) -> Self::Response;
}

struct Scan<Q> {
    shared: Arc<Shared>,
    credentials: Credentials,
    memory: Option<Arc<ConnectionMemory>>,
    range: KeyRange,
    /// `None` after the end.
    query: Option<Q>,
    /// Revision for the headers.
    revision: i64,
    /// For the response that is being sent.
    charge: Option<Charge>,
}

/// Returns the responses to a query for the keys in `range`, with `revision` in their headers.
pub(super) fn responses<Q: Query>(
    shared: &Arc<Shared>,
    credentials: Credentials,
    memory: Option<Arc<ConnectionMemory>>,
    range: KeyRange,
    revision: i64,
    query: Q,
) -> Responses<Q::Response> {
    let scan = Scan {
        shared: Arc::clone(shared),
        credentials,
        memory,
        range,
        query: Some(query),
        revision,
        charge: None,
    };
    Box::pin(stream::try_unfold(scan, |mut scan| async move {
        let response = scan.next().await?;
        Ok::<_, Status>(response.map(|response| (response, scan)))
    }))
}

impl<Q: Query> Scan<Q> {
    async fn next(&mut self) -> Result<Option<Q::Response>, Status> {
        self.charge = None;
        let started = Instant::now();
        loop {
            let Some(mut query) = self.query.take() else {
                return Ok(None);
            };
            // Checked before each slice, because permissions can change. A new view each time, because an old one
            // prevents compaction from removing its data.
            let caller = self.shared.identify(&self.credentials).await?;
            let keys = self.shared.node.readable(&self.range, &caller).map_err(status)?;
            let restricted = keys != [self.range.clone()];
            let view = self.shared.node.view();
            let slice = move || {
                let result = query.run_slice(&view, &keys);
                (query, result)
            };
            let (mut query, result) = self.shared.queries.run(slice).await?;
            let has_results = result.map_err(read_error)?;
            let is_done = query.is_done();
            if !has_results && !is_done && started.elapsed() < RESPONSE_INTERVAL {
                self.query = Some(query);
                continue;
            }
            let header = ResponseHeader {
                revision: self.revision,
                ..self.shared.header()
            };
            let response = query.response(header, restricted);
            if let Some(memory) = &self.memory {
                self.charge = Some(memory.charge(response.encoded_len())?);
            }
            self.query = (!is_done).then_some(query);
            return Ok(Some(response));
        }
    }
}
