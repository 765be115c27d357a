//! Texts for data that could not be refreshed.

use super::console::{printable, time};

/// Returns the time of day, in milliseconds since 1970.
pub(crate) fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}

/// Returns a period with its largest unit, such as `5 min`.
pub(crate) fn period(ms: i64) -> String {
    match ms.max(0) / 1000 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds @ ..7200 => format!("{} min", seconds / 60),
        seconds => format!("{} h", seconds / 3600),
    }
}

/// Returns the lines above an overview that was loaded at `loaded_ms`, and could not be refreshed for `reason`.
pub(crate) fn old_overview(loaded_ms: i64, now_ms: i64, reason: &str) -> String {
    format!(
        "UNKNOWN: The state of the cluster could not be read for {}: {}.\n  \
         Members that this machine cannot reach may still be working. Check their processes and logs. Don't use \
         `--force-new-cluster` or restore a backup yet.\n  See docs/recover/outage.md#no-member-responds\n\nOLD: Everything below is from {}.\n\n",
        period(now_ms - loaded_ms),
        printable(reason.as_bytes()),
        time(loaded_ms),
    )
}
