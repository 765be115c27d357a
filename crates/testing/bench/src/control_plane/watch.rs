//! One API server's watch of one resource, which resumes at any member after its stream ends. Does no I/O.

use super::ledger::{Change, Ledger};
use super::objects::Resource;
use crate::client::grpc::{self, Field};
use crate::clock::{Nanos, SECOND};
use crate::outcome::Latency;
use crate::stats::Latencies;
use serde::Serialize;
use std::ops::{ControlFlow, Range};

const RESUME_DELAY: Nanos = SECOND / 40;

pub(super) struct Watch {
    pub(super) watcher: usize,
    pub(super) resource: Resource,
    pub(super) ledger: Ledger,
    /// When to open a stream. `None` while there is one.
    pub(super) open_at: Option<Nanos>,
    /// When the watcher does not read.
    pub(super) pause: Range<Nanos>,
    measured_from: Nanos,
    lag: Latencies,
    resumed: u64,
}

#[derive(Default, Serialize)]
pub(super) struct WatchResult {
    pub(super) watcher: usize,
    pub(super) prefix: &'static str,
    pub(super) events: u64,
    pub(super) lag: Latency,
    pub(super) missed: u64,
    pub(super) wrong: u64,
    /// Events that had not arrived when the run gave up.
    pub(super) undelivered: usize,
    pub(super) resumed: u64,
}

impl Watch {
    /// Creates a watch of the changes after `revision`.
    pub(super) fn new(
        watcher: usize,
        resource: Resource,
        revision: i64,
        measured_from: Nanos,
        pause: Range<Nanos>,
    ) -> Watch {
        let mut ledger = Ledger::default();
        ledger.advance(revision);
        Watch {
            watcher,
            resource,
            ledger,
            open_at: Some(0),
            pause,
            measured_from,
            lag: Latencies::default(),
            resumed: 0,
        }
    }

    /// Breaks if the server has canceled the watch.
    pub(super) fn on_response(&mut self, response: &[u8], now: Nanos) -> ControlFlow<()> {
        let mut is_progress = true;
        for field in grpc::fields(response) {
            match field {
                // created
                Field::Varint(3, 1) => is_progress = false,
                // canceled, perhaps with a compact_revision
                Field::Varint(4, 1) => {
                    self.ledger.advance(grpc::number(response, 5).saturating_sub(1));
                    self.on_end(now);
                    return ControlFlow::Break(());
                }
                Field::Bytes(11, event) => {
                    is_progress = false;
                    self.on_event(event, now);
                }
                _ => {}
            }
        }
        if is_progress {
            self.ledger.advance(grpc::revision(response));
        }
        ControlFlow::Continue(())
    }

    fn on_event(&mut self, event: &[u8], now: Nanos) {
        let mod_revision = |key_value| grpc::number(key_value, 3);
        let has_value = |key_value: &&[u8]| {
            grpc::bytes(key_value, 5).is_some_and(|value| value.len() == self.resource.value_size())
        };
        let change = Change {
            revision: grpc::bytes(event, 2).map_or(0, mod_revision),
            previous: grpc::bytes(event, 3).filter(has_value).map_or(0, mod_revision),
        };
        let acknowledged = self.ledger.on_event(change).unwrap_or(now);
        if acknowledged >= self.measured_from {
            self.lag.record(self.lag_since(acknowledged, now));
        }
    }

    pub(super) fn on_end(&mut self, now: Nanos) {
        self.open_at = Some(now + RESUME_DELAY);
        self.resumed += 1;
    }

    /// Leaves out the pause, for which the store is not to blame.
    fn lag_since(&self, acknowledged: Nanos, now: Nanos) -> Nanos {
        let paused = now
            .min(self.pause.end)
            .saturating_sub(acknowledged.max(self.pause.start));
        now.saturating_sub(acknowledged + paused)
    }

    /// Returns how long the next event has been awaited, or `None` if the watch is up to date.
    pub(super) fn behind(&self, now: Nanos) -> Option<Nanos> {
        self.ledger.awaited().next().map(|time| self.lag_since(time, now))
    }

    pub(super) fn result(&self) -> WatchResult {
        WatchResult {
            watcher: self.watcher,
            prefix: self.resource.prefix(),
            events: self.lag.count(),
            lag: Latency::from(&self.lag),
            missed: self.ledger.missed,
            wrong: self.ledger.wrong,
            undelivered: self.ledger.awaited().count(),
            resumed: self.resumed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::{ResponseHeader, WatchResponse};
    use prost::Message;

    fn awaiting_revision_5() -> Watch {
        let mut watch = Watch::new(0, Resource::Pod, 1, 0, 20..50);
        watch.ledger.on_write(
            Change {
                revision: 5,
                previous: 0,
            },
            10,
        );
        watch
    }

    #[test]
    fn the_pause_does_not_count_as_lag() {
        let watch = awaiting_revision_5();
        assert_eq!([15, 40, 57].map(|now| watch.behind(now)), [5, 10, 17].map(Some));
    }

    #[test]
    fn progress_or_compaction_past_an_awaited_event_is_a_miss() {
        for (created, compact_revision, missed) in [(true, 0, 0), (false, 0, 1), (false, 5, 0), (false, 6, 1)]
        {
            let canceled = compact_revision != 0;
            let header = Some(ResponseHeader {
                revision: 9,
                ..Default::default()
            });
            let response = WatchResponse {
                header,
                created,
                canceled,
                compact_revision,
                ..Default::default()
            };
            let mut watch = awaiting_revision_5();
            assert_eq!(
                watch.on_response(&response.encode_to_vec(), 11).is_break(),
                canceled
            );
            assert_eq!(watch.result().missed, missed, "{response:?}");
        }
    }
}
