//! Warns before the store reaches its quota, and names the prefixes that are written most.

use super::job::Job;
use crate::space::growth::{Growth, PrefixShare, most_written};
use crate::state::shared::Shared;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Interval of checks.
const INTERVAL: Duration = Duration::from_secs(10);
/// Time until the warning is repeated, unless the store grows by another [`STEP_PERCENT`] of the quota before.
const REPEAT_AFTER: Duration = Duration::from_secs(60 * 60);
const STEP_PERCENT: u64 = 5;
/// Changes examined for the prefixes that are written most, and their size in bytes.
const CHANGES_MAX: usize = 20_000;
const CHANGE_BYTES_MAX: u64 = 64 << 20;

/// Compares the size with the quota. Reads keys only for a warning.
pub(crate) struct SpaceWarning {
    node: Arc<Shared>,
    schedule: Schedule,
    growth: Growth,
}

/// Decides when to warn.
struct Schedule {
    percent_min: u64,
    /// Time and percentage of the last warning.
    last: Option<(Duration, u64)>,
}

impl Schedule {
    /// Returns whether to warn at `percent` of the quota.
    fn is_due(&mut self, now: Duration, percent: u64) -> bool {
        let is_known = self
            .last
            .is_some_and(|(at, last)| now < at + REPEAT_AFTER && percent < last + STEP_PERCENT);
        let is_due = percent >= self.percent_min && !is_known;
        if is_due {
            self.last = Some((now, percent));
        }
        is_due
    }
}

/// Returns what to do about a store that fills up.
pub(super) fn advice(node: &Shared) -> &'static str {
    match node.options.compact_when_full {
        true => "delete keys, or raise quota-backend-bytes",
        false => {
            "if old revisions take the space, set compact-when-full on all members; otherwise delete keys, or raise quota-backend-bytes"
        }
    }
}

impl SpaceWarning {
    pub(crate) fn new(node: Arc<Shared>, percent_min: u64) -> SpaceWarning {
        SpaceWarning {
            node,
            schedule: Schedule {
                percent_min,
                last: None,
            },
            growth: Growth::default(),
        }
    }

    fn warn(&self, quota: u64, percent: u64, time_left: Option<Duration>) {
        let sizes = self.node.state.store.sizes();
        let mut changes = Vec::new();
        let read = self.node.state.store.view().visit_newest_changes(
            CHANGES_MAX,
            CHANGE_BYTES_MAX,
            &mut |key, bytes| changes.push((Bytes::copy_from_slice(key), bytes)),
        );
        if let Err(error) = read {
            tracing::warn!(%error, "cannot read which prefixes grow");
        }
        let examined = changes.len();
        let prefixes: Vec<String> = most_written(changes).iter().map(PrefixShare::to_string).collect();
        tracing::warn!(
            percent,
            "current-db-size-bytes" = sizes.allocated,
            "current-db-size-in-use-bytes" = sizes.in_use,
            "quota-size-bytes" = quota,
            "full-in" = time_left.map(|time| format!("{time:?}")),
            "most-written-prefixes" = prefixes.join(", "),
            "examined-changes" = examined,
            advice = advice(&self.node),
            "database size is near its quota; writes beyond it are rejected"
        );
    }
}

impl Job for SpaceWarning {
    fn turn(&mut self, now: Duration) -> Duration {
        let Some(quota) = self.node.quota.bytes() else {
            return now + INTERVAL;
        };
        let size = self.node.counted_sizes(quota).allocated;
        if size == 0 {
            // The live keys are being measured. The result must not look like growth.
            return now + INTERVAL;
        }
        self.growth.record(now, size);
        let time_left = self.growth.time_until(quota, now, size);
        let seconds = time_left.map_or(-1, |time| time.as_secs().min(i64::MAX as u64) as i64);
        self.node.seconds_until_full.store(seconds, Ordering::Relaxed);
        let percent = size.saturating_mul(100) / quota.max(1);
        if self.schedule.is_due(now, percent) {
            self.warn(quota, percent, time_left);
        }
        now + INTERVAL
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches a warning at each check, and none when the store fills up quickly.
    #[test]
    fn a_warning_is_repeated_after_growth_or_an_hour() {
        let mut schedule = Schedule {
            percent_min: 80,
            last: None,
        };
        let mut warnings = Vec::new();
        for (minute, percent) in [
            (0, 79),
            (1, 80),
            (2, 79),
            (3, 84),
            (4, 85),
            (5, 99),
            (64, 99),
            (65, 99),
            (66, 99),
        ] {
            if schedule.is_due(Duration::from_secs(60 * minute), percent) {
                warnings.push(minute);
            }
        }
        assert_eq!(warnings, [1, 4, 5, 65]);
    }
}
