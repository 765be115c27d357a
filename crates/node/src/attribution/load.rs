//! The load that clients put on this member, by user and by prefix.

use crate::attribution::names::{NAME_BYTES_MAX, shorten};
use crate::attribution::ranking::{Ranking, Usage};
use model::pb::quorate::attribution::v1 as pb;
use std::time::Duration;

const LEVELS_MAX: usize = 4;
/// What can separate the levels of a key, most telling first.
pub(crate) const SEPARATORS: &[u8] = b"/:._-";
/// The start of a range that begins at the first possible key.
const FIRST_KEY: &[u8] = b"\0";

/// The sender of a request.
#[derive(Clone, Copy)]
pub enum Source<'a> {
    /// An authenticated user.
    User(&'a str),
    /// A certificate's name or an address. Kept apart, so that a user of the same name does not get to see its load.
    Anonymous(&'a str),
}

#[derive(Default)]
struct Window {
    start: Duration,
    users: Ranking,
    anonymous: Ranking,
    prefixes: Ranking,
}

/// Recent and total load. Times count from the start of the member.
#[derive(Default)]
pub struct Load {
    current: Window,
    previous: Window,
    /// All windows before the current one.
    past: Window,
}

impl Load {
    /// Counts a sample that stands for `weight` requests.
    pub fn add(&mut self, source: Source<'_>, key: &[u8], usage: Usage, weight: u64) {
        let figures = usage.times(weight);
        match source {
            Source::User(name) => self.current.users.add(shorten(name).as_bytes(), figures),
            Source::Anonymous(name) => self.current.anonymous.add(shorten(name).as_bytes(), figures),
        }
        if key == FIRST_KEY {
            return self.current.prefixes.add(b"", figures);
        }
        let key = &key[..key.len().min(NAME_BYTES_MAX)];
        // A leading separator is not a level.
        let Some((_, rest)) = key.split_first() else {
            return;
        };
        let separator = SEPARATORS.iter().find(|separator| rest.contains(separator));
        let first_slash = rest.iter().position(|byte| *byte == b'/').unwrap_or(0);
        // As in `session:7/data`. The other separators are common within the names of levels.
        let ends_level =
            |at: &usize| Some(&rest[*at]) == separator || (*at < first_slash && rest[*at] == b':');
        for at in (0..rest.len()).filter(ends_level).take(LEVELS_MAX) {
            self.current.prefixes.add(&key[..at + 2], figures);
        }
        // Such a key may as well have no levels.
        if separator != Some(&b'/') && rest.last().is_none_or(|last| Some(last) != separator) {
            self.current.prefixes.add(key, figures);
        }
    }

    /// Begins a new window. Rates cover it and the one before.
    pub fn end_window(&mut self, now: Duration) {
        self.previous = std::mem::take(&mut self.current);
        self.current.start = now;
        self.past.users.add_all(&self.previous.users);
        self.past.anonymous.add_all(&self.previous.anonymous);
        self.past.prefixes.add_all(&self.previous.prefixes);
    }

    /// Returns totals, or rates per second. A name can have two rows, which [`crate::attribution::sum_rows`] adds up.
    pub fn report(&self, totals: bool, now: Duration) -> pb::Observations {
        let (earlier, divisor) = if totals {
            (&self.past, 1.0)
        } else {
            (
                &self.previous,
                now.saturating_sub(self.previous.start).as_secs_f64().max(1.0),
            )
        };
        let mut report = pb::Observations::default();
        for window in [earlier, &self.current] {
            report.users.extend(window.users.rows(divisor));
            report.anonymous.extend(window.anonymous.rows(divisor));
            report.prefixes.extend(window.prefixes.rows(divisor));
        }
        report
    }
}
