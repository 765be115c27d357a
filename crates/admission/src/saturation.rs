//! Reports the limits of a member that make clients wait or fail, in the log and as metrics.

use parking_lot::Mutex;
use prometheus::{IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry};
use std::collections::HashMap;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::time::Instant;

const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// A limit that all clients of a member share.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Limit {
    /// Client connections.
    Connections,
    /// Calls on one connection, or through the JSON API.
    Streams,
    /// Memory for requests, responses and watches.
    Memory,
    /// Watchers of all clients.
    Watchers,
    /// Concurrent password checks.
    Logins,
    /// Concurrent snapshots.
    Snapshots,
}

impl Limit {
    /// All limits.
    pub const ALL: &[Limit] = &[
        Limit::Connections,
        Limit::Streams,
        Limit::Memory,
        Limit::Watchers,
        Limit::Logins,
        Limit::Snapshots,
    ];

    /// Returns its label in the metrics.
    pub fn label(self) -> &'static str {
        match self {
            Limit::Connections => "connections",
            Limit::Streams => "streams",
            Limit::Memory => "memory",
            Limit::Watchers => "watchers",
            Limit::Logins => "logins",
            Limit::Snapshots => "snapshots",
        }
    }

    /// Returns what is happening, and how to raise the limit.
    pub fn advice(self) -> &'static str {
        match self {
            Limit::Connections => {
                "client connection limit reached; raise client-memory-bytes or the limit of open files"
            }
            Limit::Streams => {
                "a client has reached the limit of concurrent streams; raise max-concurrent-streams"
            }
            Limit::Memory => {
                "the memory for clients is used up; raise client-memory-bytes, or give the member more memory"
            }
            Limit::Watchers => {
                "watcher limit reached; raise client-memory-bytes, for up to 2,000,000 watchers"
            }
            Limit::Logins => "logins are waiting for password checks; raise max-password-checks",
            Limit::Snapshots => "too many concurrent snapshots; look for backup jobs that hang",
        }
    }
}

/// Counts how often each limit is reached.
#[derive(Default)]
pub struct Saturation {
    metrics: OnceLock<(IntCounterVec, IntGaugeVec)>,
    logged: Mutex<HashMap<Limit, Instant>>,
}

/// A limit counts as reached until this is dropped.
pub struct Reached(Option<IntGauge>);

impl Saturation {
    /// Adds the metrics to a registry.
    pub fn register(&self, registry: &Registry) -> prometheus::Result<()> {
        let total = IntCounterVec::new(
            Opts::new(
                "quorate_limit_hits_total",
                "Times that a limit of this member has made a client wait or fail.",
            ),
            &["limit"],
        )?;
        let current = IntGaugeVec::new(
            Opts::new(
                "quorate_limit_blocked",
                "Listeners, connections or requests that a limit of this member is holding up.",
            ),
            &["limit"],
        )?;
        for limit in Limit::ALL {
            total.with_label_values(&[limit.label()]);
            current.with_label_values(&[limit.label()]);
        }
        registry.register(Box::new(total.clone()))?;
        registry.register(Box::new(current.clone()))?;
        self.metrics.get_or_init(|| (total, current));
        Ok(())
    }

    /// Reports that a limit is reached.
    pub fn reach(&self, limit: Limit) -> Reached {
        let (mut logged, now) = (self.logged.lock(), Instant::now());
        if logged.get(&limit).is_none_or(|last| now >= *last + LOG_INTERVAL) {
            logged.insert(limit, now);
            tracing::warn!("{}", limit.advice());
        }
        Reached(self.metrics.get().map(|(total, current)| {
            total.with_label_values(&[limit.label()]).inc();
            let gauge = current.with_label_values(&[limit.label()]);
            gauge.inc();
            gauge
        }))
    }
}

impl Drop for Reached {
    fn drop(&mut self) {
        self.0.iter().for_each(IntGauge::dec);
    }
}
