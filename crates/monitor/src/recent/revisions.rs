//! Approximate times of revisions. The store does not record when a key was written.

/// Limit for spans. If it is reached, the older ones become coarser.
const SPANS_MAX: usize = 8192;

/// Revisions that were applied within a period.
#[derive(Clone, Copy)]
struct Span {
    first: i64,
    last: i64,
    from_ms: i64,
    to_ms: i64,
}

/// Periods in which this member applied revisions.
#[derive(Default)]
pub(crate) struct RevisionTimes {
    /// In order of revisions.
    spans: Vec<Span>,
    /// Latest revision, and the last time at which it was the latest.
    latest: Option<(i64, i64)>,
}

impl RevisionTimes {
    /// Records the latest revision. Call it only while the member is not behind the cluster.
    pub(crate) fn record(&mut self, time_ms: i64, revision: i64) {
        match self.latest.replace((revision, time_ms)) {
            Some((before, _)) if revision < before => self.spans.clear(),
            Some((before, from_ms)) if revision > before => self.spans.push(Span {
                first: before + 1,
                last: revision,
                from_ms: from_ms.min(time_ms),
                to_ms: time_ms.max(from_ms),
            }),
            _ => {}
        }
        if self.spans.len() >= SPANS_MAX {
            self.coarsen();
        }
    }

    /// Returns each span as its first and last revision and its two times, and then the latest record as an empty span.
    pub(crate) fn save(&self) -> Vec<[i64; 4]> {
        let spans = self
            .spans
            .iter()
            .map(|span| [span.first, span.last, span.from_ms, span.to_ms]);
        spans
            .chain(
                self.latest
                    .map(|(revision, time_ms)| [revision + 1, revision, time_ms, time_ms]),
            )
            .collect()
    }

    /// Adds what was saved in the same history before a restart. The revisions in between get the whole gap as their period.
    pub(crate) fn restore(&mut self, saved: &[[i64; 4]]) {
        let (recent, mut whole) = (self.save(), RevisionTimes::default());
        for [first, last, from_ms, to_ms] in saved.iter().chain(&recent) {
            whole.record(*from_ms, first - 1);
            whole.record(*to_ms, *last);
        }
        *self = whole;
    }

    /// Returns when the latest revision was last recorded.
    pub(crate) fn recorded_ms(&self) -> Option<i64> {
        self.latest.map(|(_, time_ms)| time_ms)
    }

    /// Merges the neighbours whose common period is the shortest for its age, a quarter of all.
    fn coarsen(&mut self) {
        let now_ms = self.latest.map_or(0, |(_, time_ms)| time_ms);
        let merged = |pair: &[Span]| Span {
            last: pair[1].last,
            from_ms: pair[0].from_ms.min(pair[1].from_ms),
            to_ms: pair[0].to_ms.max(pair[1].to_ms),
            ..pair[0]
        };
        let cost = |span: Span| (span.to_ms - span.from_ms) as f64 / (now_ms - span.from_ms).max(1) as f64;
        let (pairs, _) = self.spans.as_chunks::<2>();
        let mut costs: Vec<f64> = pairs.iter().map(|pair| cost(merged(pair))).collect();
        costs.sort_by(f64::total_cmp);
        let limit = costs[costs.len() / 2];
        for pair in std::mem::take(&mut self.spans).chunks(2) {
            match pair.len() == 2 && cost(merged(pair)) <= limit {
                true => self.spans.push(merged(pair)),
                false => self.spans.extend(pair),
            }
        }
    }

    /// Returns the time of a revision, and by how much it can be wrong. `now_ms` bounds revisions since the last record.
    pub(crate) fn time(&self, revision: i64, now_ms: i64) -> Option<(i64, i64)> {
        let (from_ms, to_ms) = match self.latest? {
            (latest, time_ms) if revision > latest => (time_ms.min(now_ms), now_ms),
            _ => {
                let at = self.spans.partition_point(|span| span.last < revision);
                let span = self.spans.get(at).filter(|span| span.first <= revision)?;
                (span.from_ms, span.to_ms)
            }
        };
        Some((from_ms.midpoint(to_ms), (to_ms - from_ms + 1) / 2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restart_keeps_the_times_and_bounds_those_of_the_gap() {
        let [before, mut after] = [
            [(0, 1), (1000, 3), (5000, 3)],
            [(9000, 6), (10_000, 6), (11_000, 7)],
        ]
        .map(|records| {
            let mut times = RevisionTimes::default();
            records
                .into_iter()
                .for_each(|(time_ms, revision)| times.record(time_ms, revision));
            times
        });
        after.restore(&before.save());
        let times = [1, 3, 4, 7].map(|revision| after.time(revision, 12_000));
        assert_eq!(
            times,
            [None, Some((500, 500)), Some((7500, 2500)), Some((10_500, 500))]
        );
    }

    #[test]
    fn real_times_are_within_the_error_and_recent_ones_precise() {
        let mut times = RevisionTimes::default();
        // One write in the middle of each second for a day, except in a quiet hour.
        let mut written = vec![0; 101];
        for second in 0..86_400 {
            times.record(second * 1000, written.len() as i64 - 1);
            if !(7200..10_800).contains(&second) {
                written.push(second * 1000 + 500);
            }
            assert!(times.spans.len() < SPANS_MAX);
        }
        let now_ms = 86_400_000;
        assert_eq!(times.time(100, now_ms), None);
        for (revision, real_ms) in (0..).zip(written).skip(101) {
            let (time_ms, error_ms) = times.time(revision, now_ms).unwrap();
            assert!((time_ms - real_ms).abs() <= error_ms, "{revision}");
            assert!(
                error_ms <= 500 + (now_ms - real_ms) / 100,
                "{revision}: {error_ms}"
            );
        }
    }
}
