//! The progress of a long step of a member's start, in its log.

use std::sync::atomic::{AtomicU64, Ordering};

/// Least work between two lines, so that a small database has none.
const LINE_BYTES: u64 = 64 << 20;
/// Most lines for one step.
const LINES_MAX: u64 = 20;

/// Returns a callback that logs the progress of one step.
pub fn log_progress(step: &'static str) -> snapshot::Progress {
    let logged = AtomicU64::new(0);
    Box::new(move |bytes, total| {
        if is_due(&logged, bytes, total) {
            let percent = bytes.saturating_mul(100) / total.max(bytes);
            tracing::info!(step, percent, bytes, total, "converting a database");
        }
    })
}

fn is_due(logged: &AtomicU64, bytes: u64, total: u64) -> bool {
    let is_due = bytes >= logged.load(Ordering::Relaxed) + LINE_BYTES.max(total / LINES_MAX);
    if is_due {
        logged.store(bytes, Ordering::Relaxed);
    }
    is_due
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_lines_is_bounded() {
        for (megabytes, expected) in [(10, 0), (200, 3), (10_000, 20)] {
            let logged = AtomicU64::new(0);
            let lines = (0..=megabytes).filter(|done| is_due(&logged, done << 20, megabytes << 20));
            assert_eq!(lines.count(), expected);
        }
    }
}
