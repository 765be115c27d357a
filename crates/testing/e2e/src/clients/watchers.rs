//! Watchers that check every response for order, uniqueness, completeness, whole revisions, resumption, progress and
//! previous values. All watchers must see the same history.

use crate::cluster::connect;
use crate::eventually;
use etcd_client::{EventType, WatchFilterType, WatchOptions, WatchResponse};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinHandle;

/// Options of a watcher.
#[derive(Clone, Copy, Debug, Default)]
pub struct WatcherConfig {
    /// Requests previous values.
    pub prev_kv: bool,
    /// Requests progress notifications.
    pub progress: bool,
    /// Filters out puts or deletes.
    pub filter: Option<WatchFilterType>,
    /// Delay after each response.
    pub pause: Duration,
}

/// Key and new value, or `None` for a delete.
type Change = (Vec<u8>, Option<Vec<u8>>);

/// Changes of each revision, as reported by the first watcher without filters that received it.
#[derive(Default)]
struct History {
    revisions: BTreeMap<i64, Vec<Change>>,
    previous: Vec<(i64, Vec<u8>, Option<Vec<u8>>)>,
}

/// Running watchers. Every revision of the store must change a key below their prefix.
pub struct Watchers {
    /// Disables the delays between responses.
    skip_pauses: Arc<AtomicBool>,
    history: Arc<Mutex<History>>,
    events: Arc<AtomicU64>,
    compacted: Arc<AtomicU64>,
    watchers: Vec<(WatcherConfig, Arc<AtomicI64>, JoinHandle<()>)>,
}

/// Result of all watchers.
#[derive(Debug)]
pub struct WatchReport {
    /// Number of events, summed over all watchers.
    pub events: u64,
    /// Number of watches cancelled because of compaction.
    pub compacted: u64,
    /// Number of revisions received.
    pub revisions: usize,
}

impl Watchers {
    /// Starts a watcher for each config from revision `from` on, distributed over the endpoints.
    pub fn start(endpoints: &[String], prefix: &str, configs: &[WatcherConfig], from: i64) -> Watchers {
        let history = Arc::new(Mutex::new(History::default()));
        let skip_pauses = Arc::new(AtomicBool::new(false));
        let (events, compacted) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
        let watchers = configs.iter().enumerate().map(|(n, config)| {
            let at = Arc::new(AtomicI64::new(from - 1));
            let watcher = Watcher {
                config: *config,
                skip_pauses: skip_pauses.clone(),
                prefix: prefix.to_owned(),
                at: at.clone(),
                history: history.clone(),
                events: events.clone(),
                compacted: compacted.clone(),
            };
            let endpoint = endpoints[n % endpoints.len()].clone();
            (*config, at, tokio::spawn(watcher.run(endpoint)))
        });
        Watchers {
            watchers: watchers.collect(),
            skip_pauses,
            history,
            events,
            compacted,
        }
    }

    /// Waits until all watchers have reached this revision, then checks the previous values.
    pub async fn finish_and_check(self, revision: i64) -> WatchReport {
        self.skip_pauses.store(true, Relaxed);
        for (config, at, task) in &self.watchers {
            eventually(Duration::from_secs(30), || async {
                assert!(
                    !task.is_finished(),
                    "watcher failed, see the panic above: {config:?}"
                );
                // A filter can hide the last revisions, unless progress notifications are on.
                let slack = if config.filter.is_some() && !config.progress {
                    20
                } else {
                    0
                };
                let at = at.load(Relaxed);
                anyhow::ensure!(
                    at + slack >= revision,
                    "{config:?} is at revision {at} of {revision}"
                );
                Ok(())
            })
            .await;
        }
        for (_, _, task) in self.watchers {
            task.abort();
        }
        let history = self.history.lock().expect("no watcher panicked");
        let mut state: BTreeMap<&[u8], Option<&[u8]>> = BTreeMap::new();
        let mut previous: BTreeMap<(i64, &[u8]), Option<&[u8]>> = BTreeMap::new();
        let mut last = 0;
        for (revision, changes) in &history.revisions {
            // Revisions in between were compacted before any watcher received them, so the values are unknown.
            if *revision != last + 1 {
                state.clear();
            }
            last = *revision;
            for (key, value) in changes {
                let before = state.insert(key.as_slice(), value.as_deref());
                if let Some(before) = before {
                    previous.insert((*revision, key.as_slice()), before);
                }
            }
        }
        for (revision, key, reported) in &history.previous {
            // Previous values may be missing if they are compacted.
            if let (Some(known), Some(reported)) = (previous.get(&(*revision, key.as_slice())), reported) {
                assert!(
                    *known == Some(reported.as_slice()),
                    "wrong previous value of {} at revision {revision}",
                    String::from_utf8_lossy(key)
                );
            }
        }
        WatchReport {
            events: self.events.load(Relaxed),
            compacted: self.compacted.load(Relaxed),
            revisions: history.revisions.len(),
        }
    }
}

struct Watcher {
    config: WatcherConfig,
    skip_pauses: Arc<AtomicBool>,
    prefix: String,
    /// Last revision received completely.
    at: Arc<AtomicI64>,
    history: Arc<Mutex<History>>,
    events: Arc<AtomicU64>,
    compacted: Arc<AtomicU64>,
}

impl Watcher {
    async fn run(self, endpoint: String) {
        loop {
            let mut client = connect(std::slice::from_ref(&endpoint)).await;
            let from = self.at.load(Relaxed) + 1;
            let stream = tokio::time::timeout(
                Duration::from_secs(2),
                client.watch(self.prefix.clone(), Some(self.options(from))),
            );
            let Ok(Ok(mut stream)) = stream.await else {
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            };
            let mut fresh = true;
            // A stream that stalls for long is treated as broken.
            while let Ok(Ok(Some(response))) =
                tokio::time::timeout(Duration::from_secs(5), stream.message()).await
            {
                if response.canceled() {
                    self.on_cancel(&response);
                    break;
                }
                self.check(&response, fresh);
                fresh &= response.events().is_empty();
                if !self.skip_pauses.load(Relaxed) {
                    tokio::time::sleep(self.config.pause).await;
                }
                if self.config.progress && response.events().is_empty() {
                    let _ = stream.request_progress().await;
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    fn options(&self, from: i64) -> WatchOptions {
        let mut options = WatchOptions::new().with_prefix().with_start_revision(from);
        if self.config.prev_kv {
            options = options.with_prev_key();
        }
        if self.config.progress {
            options = options.with_progress_notify();
        }
        match self.config.filter {
            Some(filter) => options.with_filters([filter]),
            None => options,
        }
    }

    fn on_cancel(&self, response: &WatchResponse) {
        let compacted = response.compact_revision();
        if compacted > 0 {
            let at = self.at.load(Relaxed);
            assert!(
                compacted > at,
                "{:?} at revision {at}: cancelled with the earlier compacted revision {compacted}",
                self.config
            );
            self.at.store(compacted - 1, Relaxed);
            self.compacted.fetch_add(1, Relaxed);
        }
    }

    /// Checks a response. `fresh`: the stream has delivered nothing yet, so its member may lag behind the previous one.
    fn check(&self, response: &WatchResponse, fresh: bool) {
        let at = self.at.load(Relaxed);
        let config = &self.config;
        if response.events().is_empty() {
            // Progress notifications guarantee that no event up to their revision is missing; the created response does not.
            let revision = response.header().map_or(0, |header| header.revision());
            if !response.created() && self.config.progress && !(fresh && revision < at) {
                assert!(
                    revision >= at,
                    "{config:?}: progress revision decreased from {at} to {revision}"
                );
                assert!(
                    config.filter.is_some() || revision == at,
                    "{config:?}: progress notification for {revision}, but events after {at} were not delivered"
                );
                self.at.store(revision, Relaxed);
            }
            return;
        }
        self.events.fetch_add(response.events().len() as u64, Relaxed);
        let mut last = at;
        let mut by_revision: BTreeMap<i64, Vec<Change>> = BTreeMap::new();
        for event in response.events() {
            let kv = event.kv().expect("an event has a key");
            let revision = kv.mod_revision();
            assert!(
                revision > at,
                "{config:?}: revision {revision} after {at}: duplicated, or split over responses"
            );
            assert!(
                revision >= last,
                "{config:?}: revision {revision} after {last}: out of order"
            );
            if config.filter.is_none() {
                assert!(
                    revision <= last + 1,
                    "{config:?}: revision {revision} after {last}: events are missing"
                );
            }
            last = revision;
            let put = event.event_type() == EventType::Put;
            assert!(
                match config.filter {
                    None => true,
                    Some(WatchFilterType::NoPut) => !put,
                    Some(WatchFilterType::NoDelete) => put,
                },
                "{config:?}: the filter does not allow this event"
            );
            let change = (kv.key().to_vec(), put.then(|| kv.value().to_vec()));
            if config.prev_kv {
                let before = event.prev_kv().map(|kv| kv.value().to_vec());
                let mut history = self.history.lock().expect("no watcher panicked");
                history.previous.push((revision, kv.key().to_vec(), before));
            }
            let changes = by_revision.entry(revision).or_default();
            assert!(
                !changes.iter().any(|(key, _)| *key == change.0),
                "{config:?}: two events for one key at revision {revision}"
            );
            changes.push(change);
        }
        if config.filter.is_none() {
            let mut history = self.history.lock().expect("no watcher panicked");
            for (revision, changes) in by_revision {
                let known = history
                    .revisions
                    .entry(revision)
                    .or_insert_with(|| changes.clone());
                assert!(
                    *known == changes,
                    "{config:?}: revision {revision} differs between watchers"
                );
            }
        }
        self.at.store(last, Relaxed);
    }
}
