//! Watches of the ledger, which resume like those of etcd's clients.

use super::Caller;
use super::ledger::{Ledger, PREFIX, Stored, revision};
use crate::history::{Check, Request};
use etcd_client::{WatchOptions, WatchResponse};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex};

/// Everything that one watcher has received.
#[derive(Default)]
pub(crate) struct Watched {
    /// Last revision received completely.
    pub position: i64,
    pub events: Vec<(i64, String)>,
    /// Revisions that were reported as compacted.
    compacted: Vec<Range<i64>>,
}

/// Watches at one member, or at all in turn.
pub(crate) async fn watch(callers: Vec<Caller>, ledger: Arc<Ledger>, watched: Arc<Mutex<Watched>>) {
    let lock = || watched.lock().expect("no panic");
    for caller in callers.iter().cycle() {
        let options = WatchOptions::new().with_prefix().with_progress_notify();
        let options = options.with_start_revision(lock().position + 1);
        if let Ok(mut stream) = caller.client.clone().watch(PREFIX, Some(options)).await {
            while let Ok(Some(response)) = stream.message().await {
                if let Err(error) = lock().receive(&response) {
                    caller
                        .history
                        .violation(Check::Watches, format!("at m{}: {error}", caller.member));
                }
                if response.canceled() {
                    break;
                }
                if let Some(kv) = response.events().first().and_then(|event| event.kv()) {
                    let written = ledger
                        .acknowledged_at
                        .lock()
                        .expect("no panic")
                        .get(&kv.mod_revision())
                        .copied();
                    caller.history.call(
                        Request::Event,
                        caller.member,
                        written.unwrap_or(caller.history.now()),
                        true,
                    );
                }
            }
        }
        caller.rest_after_stream().await;
    }
}

impl Watched {
    fn receive(&mut self, response: &WatchResponse) -> anyhow::Result<()> {
        let position = self.position;
        if response.canceled() {
            let compacted = response.compact_revision();
            anyhow::ensure!(
                compacted == 0 || compacted > position,
                "canceled at revision {position} for a compaction at {compacted}"
            );
            self.compacted.push(position + 1..compacted);
            self.position = position.max(compacted - 1);
        } else if response.events().is_empty() && !response.created() {
            // The final check finds the events that an early notification has skipped.
            self.position = position.max(revision(response.header()));
        }
        for kv in response.events().iter().filter_map(|event| event.kv()) {
            let revision = kv.mod_revision();
            anyhow::ensure!(
                revision > position && revision >= self.position,
                "revision {revision} after {}: doubled, out of order, or split over responses",
                self.position
            );
            self.position = revision;
            self.events
                .push((revision, String::from_utf8_lossy(kv.key()).into_owned()));
        }
        Ok(())
    }

    /// Checks that the events are exactly the writes of the final store, except for compacted ones.
    pub(crate) fn check(&self, stored: &BTreeMap<String, Stored>) -> anyhow::Result<()> {
        let mut expected: Vec<(i64, String)> = stored
            .iter()
            .map(|(key, found)| (found.revision, key.clone()))
            .collect();
        expected.retain(|(revision, _)| !self.compacted.iter().any(|range| range.contains(revision)));
        expected.sort();
        for number in 0..expected.len().max(self.events.len()) {
            let (expected, found) = (expected.get(number), self.events.get(number));
            anyhow::ensure!(
                expected == found,
                "a watcher received {found:?} instead of {expected:?}"
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_compacted_events_may_be_missing() {
        let stored = [2, 3, 4].map(|revision| {
            let (value, version) = (String::new(), 1);
            (
                revision.to_string(),
                Stored {
                    value,
                    revision,
                    version,
                },
            )
        });
        let stored = stored.into();
        let passes = |revisions: &[i64], compacted: Range<i64>| {
            let events = revisions
                .iter()
                .map(|revision| (*revision, revision.to_string()))
                .collect();
            Watched {
                position: 4,
                events,
                compacted: vec![compacted],
            }
            .check(&stored)
            .is_ok()
        };
        assert!(passes(&[2, 3, 4], 0..0) && passes(&[2, 4], 3..4));
        assert!(!passes(&[2, 4], 0..0) && !passes(&[2, 3], 0..0) && !passes(&[2, 3, 4, 5], 0..0));
    }
}
