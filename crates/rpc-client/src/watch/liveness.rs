//! Decides from one stream's signs of life whether its watches are up to date. No I/O.
//!
//! Time is counted in ticks of the stream's task, so a pause of this process is not held against the server.

use crate::Error;
use crate::bugs::WatchBug;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

pub(super) const TICK: Duration = Duration::from_millis(500);
/// Ticks between requests for progress.
const REPORT_TICKS: u32 = 6;
/// The same for a server that ignores them. etcd's gRPC proxy logs an error for each.
const IGNORED_REPORT_TICKS: u32 = 120;
/// Ticks without data after which the server is made to send some, and after which the stream is given up.
const PING_TICKS: u32 = 6;
const SILENT_TICKS: u32 = 10;
/// Ticks between audits, and the time limit of one. Together they are below the six seconds that caches promise.
const AUDIT_TICKS: u32 = 5;
pub(super) const AUDIT_TIMEOUT: Duration = Duration::from_secs(3);
/// Ticks that the stream may take to reach the revision that an audit has found.
const LAG_TICKS: u32 = 6;

#[derive(Default)]
pub(super) struct Liveness {
    /// The highest revision that the stream has shown.
    revision: i64,
    silent: u32,
    /// Ticks since the last regular request for progress.
    since_request: u32,
    awaits_report: bool,
    /// Whether there was a report since the last tick.
    has_new_report: bool,
    /// Regular requests without any report. `None` once there was one.
    ignored: Option<u32>,
    since_audit: u32,
    failed_audit: Option<Error>,
    lag: Option<Lag>,
}

/// A revision that the cluster has, and the stream has not shown.
struct Lag {
    revision: i64,
    ticks: u32,
    /// Ticks without a backlog. One that is still arriving would only be longer on another stream.
    idle: u32,
}

/// What is due at a tick.
#[derive(Default)]
pub(super) struct Due {
    pub(super) report: bool,
    /// The server ignores requests for progress.
    pub(super) is_blocked: bool,
    pub(super) ping: bool,
    pub(super) is_dead: bool,
}

impl Liveness {
    pub(super) fn new() -> Liveness {
        Liveness {
            ignored: Some(0),
            ..Liveness::default()
        }
    }

    pub(super) fn revision(&self) -> i64 {
        self.revision
    }

    pub(super) fn observe(&mut self, revision: i64) {
        self.revision = self.revision.max(revision);
        self.lag.take_if(|lag| lag.revision <= revision);
    }

    pub(super) fn observe_report(&mut self) {
        (self.awaits_report, self.has_new_report, self.ignored) = (false, true, None);
    }

    /// Returns whether the server has ever reported progress.
    pub(super) fn has_reports(&self) -> bool {
        self.ignored.is_none()
    }

    #[seeded_bug(WatchBug::TrustsSilentStream, self.silent >= SILENT_TICKS => false)]
    pub(super) fn tick(&mut self, has_data: bool, is_etcd_proxy: bool) -> Due {
        self.silent = if has_data { 0 } else { self.silent + 1 };
        self.since_request += 1;
        self.since_audit = self.since_audit.saturating_add(1);
        let mut due = Due {
            report: false,
            is_blocked: self.awaits_report,
            ping: self.silent == PING_TICKS,
            is_dead: self.silent >= SILENT_TICKS,
        };
        let interval = match self.ignored {
            Some(5..) if is_etcd_proxy => IGNORED_REPORT_TICKS,
            _ => REPORT_TICKS,
        };
        if self.since_request >= interval {
            (self.since_request, self.awaits_report, due.report) = (0, true, true);
            self.ignored = self.ignored.map(|ignored| ignored.saturating_add(1));
        }
        let is_idle = std::mem::take(&mut self.has_new_report) || !has_data;
        if let Some(lag) = &mut self.lag {
            lag.ticks += 1;
            lag.idle += u32::from(is_idle);
            (due.report, due.is_blocked) = (true, true);
            due.is_dead |= lag.idle >= SILENT_TICKS;
        }
        due
    }

    /// Returns whether it is time for a linearizable read. A stream looks the same with and without a quorum behind it.
    pub(super) fn take_audit(&mut self) -> bool {
        let is_due = self.since_audit
            >= if self.failed_audit.is_some() {
                1
            } else {
                AUDIT_TICKS
            };
        if is_due {
            self.since_audit = 0;
        }
        is_due
    }

    /// Takes the revision that the stream must reach, or the reason why the cluster has not told it. Returns whether
    /// the stream is behind.
    #[seeded_bug(WatchBug::TrustsLaggingStream, revision > self.revision => false)]
    pub(super) fn audit(&mut self, found: Result<i64, Error>) -> bool {
        if let Ok(revision) = found
            && revision > self.revision
        {
            self.lag.get_or_insert(Lag {
                revision,
                ticks: 0,
                idle: 0,
            });
        }
        self.failed_audit = found.err();
        self.lag.is_some()
    }

    /// Returns why the watches may be missing changes.
    pub(super) fn doubt(&self) -> Option<Error> {
        let lags = self.lag.as_ref().is_some_and(|lag| lag.ticks >= LAG_TICKS);
        let lag = || Error::unavailable("the watch lags behind the cluster");
        self.failed_audit.clone().or_else(|| lags.then(lag))
    }
}
