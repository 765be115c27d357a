//! The stages of a slow request.

use super::Handle;
use crate::RequestStats;
use std::time::Duration;

impl Handle {
    /// Returns how long a request spent in each stage, in order, if it has just ended after `took`. See `Stage` in
    /// proto/console.proto.
    pub fn request_stages(&self, stats: &RequestStats, took: Duration) -> Vec<(&'static str, Duration)> {
        let now = self.node.clock.now();
        // Somewhat late, because `took` was measured before `now`. Earlier times are replaced by it, so that the sum of
        // all stages is not above `took`.
        let started = now.saturating_sub(took);
        let mut stages = Vec::new();
        if let Some((id, proposed)) = stats.proposal {
            let proposed = proposed.clamp(started, now);
            let applied = self.node.apply_times.get(id).unwrap_or(now).clamp(proposed, now);
            stages.push(("queue", proposed - started));
            stages.push(("log", applied - proposed));
            stages.push(("apply", now - applied));
        } else if let Some(passed) = stats.barrier {
            stages.push(("queue", passed.saturating_sub(started)));
        }
        if let Some(read) = stats.read {
            stages.push(("read", read.saturating_sub(stats.barrier.unwrap_or(started))));
        }
        stages
    }
}
