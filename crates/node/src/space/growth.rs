//! Growth of the store: how long it takes to reach the quota, and the prefixes that are written most.

use bytes::Bytes;
use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;

/// Time between two recorded sizes.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(60);
/// Recorded sizes: those of the last hour.
const SAMPLES_MAX: usize = 60;
/// Part of all written bytes from which a prefix is named. At most five prefixes can reach it.
const SHARE_MIN: u64 = 5;
/// Bytes of a prefix that are shown.
const SHOWN_BYTES_MAX: usize = 200;
/// Segments of a key after which longer prefixes are not examined.
const SEGMENTS_MAX: usize = 16;

/// Sizes of the store in the last hour.
#[derive(Default)]
pub(crate) struct Growth {
    samples: VecDeque<(Duration, u64)>,
}

impl Growth {
    /// Records the size at `now`.
    pub(crate) fn record(&mut self, now: Duration, size: u64) {
        // After a defragmentation, the growth before it says nothing.
        if self.samples.back().is_some_and(|(_, last)| size < *last) {
            self.samples.clear();
        }
        let is_due = |(at, _): &(Duration, u64)| now >= *at + SAMPLE_INTERVAL;
        if self.samples.back().is_none_or(is_due) {
            self.samples.push_back((now, size));
        }
        if self.samples.len() > SAMPLES_MAX {
            self.samples.pop_front();
        }
    }

    /// Returns the time until the size reaches `quota` if it keeps growing as in the recorded time. `None` if it does not
    /// grow, or if less than a minute is recorded.
    pub(crate) fn time_until(&self, quota: u64, now: Duration, size: u64) -> Option<Duration> {
        let (start, before) = *self.samples.front()?;
        let passed = now.saturating_sub(start);
        let grown = size.saturating_sub(before);
        if grown == 0 || passed < SAMPLE_INTERVAL {
            return None;
        }
        let left = quota.saturating_sub(size) as f64;
        // At most the quota times an hour, which fits into a duration.
        Some(Duration::from_secs(
            (passed.as_secs_f64() * left / grown as f64) as u64,
        ))
    }
}

/// A prefix and its share of the written bytes, in percent.
#[derive(PartialEq, Eq, Debug)]
pub(crate) struct PrefixShare {
    pub(crate) prefix: Bytes,
    pub(crate) percent: u64,
}

impl fmt::Display for PrefixShare {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shown = &self.prefix[..self.prefix.len().min(SHOWN_BYTES_MAX)];
        write!(f, "{} ({}%)", shown.escape_ascii(), self.percent)
    }
}

/// Returns the longest prefixes to which at least a fifth of the bytes was written, in key order. Prefixes end with `/` or
/// are whole keys. `changes` are keys with the bytes written to them.
pub(crate) fn most_written(mut changes: Vec<(Bytes, u64)>) -> Vec<PrefixShare> {
    changes.sort_unstable();
    let bytes = |changes: &[(Bytes, u64)]| changes.iter().map(|(_, bytes)| bytes).sum::<u64>();
    let total = bytes(&changes);
    let mut found = Vec::new();
    let mut prefixes = vec![(0, &changes[..], 0)];
    while let Some((len, inside, depth)) = prefixes.pop() {
        let longer = inside
            .chunk_by(|(left, _), (right, _)| segment(left, len) == segment(right, len))
            .filter(|group| depth < SEGMENTS_MAX && bytes(group) * SHARE_MIN >= total)
            .map(|group| (len + segment(&group[0].0, len).len(), group, depth + 1));
        let known = prefixes.len();
        prefixes.extend(longer.filter(|(longer, ..)| *longer > len));
        if prefixes.len() == known && len > 0 {
            found.push(PrefixShare {
                prefix: inside[0].0.slice(..len),
                percent: bytes(inside) * 100 / total.max(1),
            });
        }
    }
    found.sort_unstable_by(|left, right| left.prefix.cmp(&right.prefix));
    found
}

/// Returns the part of `key` from `start` to the next slash, inclusive.
fn segment(key: &[u8], start: usize) -> &[u8] {
    let rest = key.get(start..).unwrap_or_default();
    let end = rest.iter().position(|byte| *byte == b'/');
    end.map_or(rest, |end| &rest[..=end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_until_full_follows_the_growth_of_the_last_hour() {
        let minutes = |minutes: u64| Duration::from_secs(60 * minutes);
        let mut growth = Growth::default();
        growth.record(minutes(0), 1000);
        assert_eq!(growth.time_until(5000, Duration::from_secs(5), 2000), None);
        // 100 bytes a minute at first, then 10.
        for minute in 1..=60 {
            growth.record(minutes(minute), 1000 + 100 * minute);
        }
        assert_eq!(growth.time_until(8000, minutes(60), 7000), Some(minutes(10)));
        for minute in 61..=120 {
            growth.record(minutes(minute), 7000 + 10 * (minute - 60));
        }
        assert_eq!(growth.time_until(8600, minutes(121), 7610), Some(minutes(99)));
        assert_eq!(growth.time_until(7000, minutes(121), 7610), Some(minutes(0)));
        // A defragmentation.
        growth.record(minutes(122), 500);
        assert_eq!(growth.time_until(8600, minutes(123), 500), None);
    }

    fn shares(changes: &[(&str, u64)]) -> Vec<(String, u64)> {
        let changes = changes
            .iter()
            .map(|(key, bytes)| (Bytes::copy_from_slice(key.as_bytes()), *bytes))
            .collect();
        let text = |share: PrefixShare| (String::from_utf8(share.prefix.to_vec()).unwrap(), share.percent);
        most_written(changes).into_iter().map(text).collect()
    }

    #[test]
    fn the_longest_prefixes_with_a_fifth_of_the_bytes_are_named() {
        let events: Vec<String> = (0..60)
            .map(|number| format!("/registry/events/{number}"))
            .collect();
        let mut changes: Vec<(&str, u64)> = events.iter().map(|key| (&**key, 10)).collect();
        changes.extend([("/registry/leases/a", 150), ("/registry/leases/a", 150)]);
        changes.extend([("/registry/pods/a", 50), ("/registry/pods/b", 50)]);
        let expected = [("/registry/events/", 60), ("/registry/leases/a", 30)];
        assert_eq!(
            shares(&changes),
            expected.map(|(key, share)| (key.to_owned(), share))
        );
    }

    /// Catches endless loops and overflows for keys without segments, or with very many.
    #[test]
    fn unusual_keys_are_no_problem() {
        assert_eq!(shares(&[]), []);
        assert_eq!(shares(&[("", 5)]), []);
        let slashes = "/".repeat(100_000);
        assert_eq!(shares(&[(&slashes, 1)]), [("/".repeat(SEGMENTS_MAX), 100)]);
        let flat: Vec<String> = (0..100).map(|number| format!("key{number}")).collect();
        let flat: Vec<(&str, u64)> = flat.iter().map(|key| (&**key, 1)).collect();
        assert_eq!(shares(&flat), []);
    }
}
