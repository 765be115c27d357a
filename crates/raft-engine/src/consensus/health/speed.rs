//! The speed of the log or of the state machine, from the durations of its last operations.

use std::collections::VecDeque;

/// Samples from which the typical duration is taken. It is their median, so two outliers do not change it.
const SAMPLES: usize = 5;

/// Age at which a sample is forgotten. An idle member would otherwise count as slow for ever.
const SAMPLE_MS: u64 = 30_000;

/// The operations of a thread during one tick.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Activity {
    /// Mean duration of those that have finished.
    pub(crate) finished_ms: Option<u64>,
    /// Duration of the running one so far.
    pub(crate) running_ms: u64,
}

#[derive(Default)]
pub(super) struct Speed {
    /// Time and duration, oldest first.
    samples: VecDeque<(u64, u64)>,
    last: Activity,
}

impl Speed {
    pub(crate) fn observe(&mut self, now_ms: u64, activity: Activity) {
        self.last = activity;
        self.samples
            .extend(activity.finished_ms.map(|took| (now_ms, took)));
        while self.samples.len() > SAMPLES
            || self
                .samples
                .front()
                .is_some_and(|(at, _)| now_ms - at > SAMPLE_MS)
        {
            self.samples.pop_front();
        }
    }

    /// Returns the median of the samples. Missing ones count as fast. The running operation counts once it raises that.
    pub(crate) fn typical_ms(&self) -> u64 {
        let finished = || self.samples.iter().rev().map(|(_, took)| *took);
        median(finished()).max(median([self.last.running_ms].into_iter().chain(finished())))
    }

    pub(crate) fn running_ms(&self) -> u64 {
        self.last.running_ms
    }

    /// Returns the longest duration seen in the last tick.
    pub(crate) fn current_ms(&self) -> u64 {
        self.last.running_ms.max(self.last.finished_ms.unwrap_or(0))
    }

    /// Returns a pessimistic estimate for the next operation.
    pub(crate) fn worst_ms(&self) -> u64 {
        let newest = self.samples.back().map_or(0, |(_, took)| *took);
        self.typical_ms().max(newest).max(self.last.running_ms)
    }
}

fn median(newest_first: impl Iterator<Item = u64>) -> u64 {
    let mut durations = [0; SAMPLES];
    for (slot, duration) in durations.iter_mut().zip(newest_first) {
        *slot = duration;
    }
    durations.sort_unstable();
    durations[SAMPLES / 2]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outliers_and_old_samples_are_not_typical() {
        let mut speed = Speed::default();
        let mut observe = |now_ms, finished_ms| {
            let running_ms = 0;
            speed.observe(
                now_ms,
                Activity {
                    finished_ms,
                    running_ms,
                },
            );
            (speed.typical_ms(), speed.worst_ms())
        };
        assert_eq!(observe(0, Some(900)), (0, 900));
        assert_eq!(observe(1, Some(2)), (0, 2));
        assert_eq!(observe(2, Some(300)), (2, 300));
        assert_eq!(observe(3, Some(300)), (300, 300));
        assert_eq!(observe(SAMPLE_MS, None), (300, 300));
        assert_eq!(observe(2 * SAMPLE_MS, None), (0, 0));
    }
}
