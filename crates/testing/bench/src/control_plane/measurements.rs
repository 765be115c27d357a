//! Latencies and failures of the requests.

use super::schedule::Operation;
use crate::client::http2::Failure;
use crate::clock::{self, Nanos};
use crate::stats::{Latencies, Tally};
use serde::Serialize;
use std::collections::BTreeMap;

/// The requests to one endpoint, including those of the warm-up.
#[derive(Default, Serialize)]
pub(super) struct EndpointResult {
    pub(super) url: String,
    pub(super) sent: u64,
    /// Requests that the member turned away unprocessed, and that were sent again.
    pub(super) refused: u64,
    pub(super) failed: u64,
    pub(super) failed_by_error: BTreeMap<String, u64>,
    /// Lets a script tell whether the member was running at the time.
    failed_by_unix_ms: BTreeMap<u64, u64>,
}

#[derive(Default)]
pub(super) struct Measurements {
    /// End of the warm-up.
    start: Nanos,
    pub(super) by_action: BTreeMap<&'static str, Tally>,
    pub(super) endpoints: Vec<EndpointResult>,
    /// How late the generator itself noticed that operations were due.
    pub(super) own_delay: Latencies,
    /// Operations without a result when the run gave up.
    pub(super) unanswered: u64,
}

impl Measurements {
    pub(super) fn new(urls: &[String], start: Nanos) -> Measurements {
        let endpoint = |url: &String| EndpointResult {
            url: url.clone(),
            ..EndpointResult::default()
        };
        Measurements {
            start,
            endpoints: urls.iter().map(endpoint).collect(),
            ..Measurements::default()
        }
    }

    pub(super) fn on_due(&mut self, operation: &Operation, now: Nanos) {
        if operation.due >= self.start {
            self.own_delay.record(now - operation.due);
        }
    }

    pub(super) fn on_response(&mut self, operation: &Operation, bytes: usize, is_last: bool, now: Nanos) {
        if let Some(tally) = self.tally(operation) {
            tally.items += 1;
            tally.bytes += bytes as u64;
            if is_last {
                tally.latencies.record(now - operation.due);
            }
        }
    }

    pub(super) fn on_failure(&mut self, operation: &Operation, endpoint: usize, failure: Failure) {
        let endpoint = &mut self.endpoints[endpoint];
        endpoint.failed += 1;
        *endpoint.failed_by_error.entry(failure.to_string()).or_default() += 1;
        *endpoint
            .failed_by_unix_ms
            .entry(clock::unix_millis())
            .or_default() += 1;
        if let Some(tally) = self.tally(operation) {
            tally.errors += 1;
        }
    }

    fn tally(&mut self, operation: &Operation) -> Option<&mut Tally> {
        (operation.due >= self.start).then(|| self.by_action.entry(operation.action.name()).or_default())
    }
}
