//! Options of the hub and its streams.

use std::time::Duration;

/// Memory limits of the hub and interval of its progress reports.
#[derive(Clone, Debug)]
pub struct Options {
    /// Maximum number of revisions kept in memory for watchers that lag slightly.
    pub ring_revisions_max: usize,
    /// Approximate maximum size of these revisions in bytes.
    pub ring_bytes_max: usize,
    /// Memory that keeps lagging watchers away from the store. The ring grows by up to this many bytes. Unless it is zero,
    /// a queue with its maximum number of responses appends further events to them.
    pub reserve_bytes: usize,
    /// A new watcher that has missed less than this many bytes of the ring catches up on the thread that creates it.
    pub short_replay_bytes: usize,
    /// Maximum number of event responses queued on a stream. A stream may queue one more for each of its watchers, so
    /// that one change that all of them watch does not make them unsynced.
    pub queue_responses_max: usize,
    /// Maximum size of the events queued on a stream. A larger response is accepted if no other is queued.
    pub queue_bytes_max: usize,
    /// Maximum number of watchers on all streams. Further create requests are rejected.
    pub watchers_max: usize,
    /// Maximum memory of all watchers, with their keys. Further create requests are rejected.
    pub watcher_bytes_max: usize,
    /// Interval between progress responses for watchers that requested them. Each stream adds up to a tenth, so that
    /// they do not all report at once.
    pub progress_interval: Duration,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            ring_revisions_max: 100_000,
            ring_bytes_max: 8 << 20,
            reserve_bytes: 0,
            short_replay_bytes: 0,
            queue_responses_max: 128,
            queue_bytes_max: 4 << 20,
            watchers_max: 2_000_000,
            watcher_bytes_max: usize::MAX,
            progress_interval: Duration::from_secs(600),
        }
    }
}

/// Options of one stream.
#[derive(Clone, Debug)]
pub struct StreamOptions {
    /// Size from which responses are split for watchers created with `fragment`: etcd's `max-request-bytes` + 512 KiB.
    pub fragment_bytes: usize,
}

impl Default for StreamOptions {
    fn default() -> StreamOptions {
        StreamOptions {
            fragment_bytes: 2 << 20,
        }
    }
}
