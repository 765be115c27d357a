//! Decides which failures get a line in the log, and with it an event.

use crate::rejections::client::Client;
use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash};
use std::time::Duration;
use support::fair_table::crowding;
use support::quoting::Name;
use tokio::time::Instant;

/// Lines within an interval. Beyond that, each existing user still gets one.
pub(crate) const LOGGED_MAX: usize = 32;
/// Lines of one client that differ only in their keys, or in the numbers of their reason.
pub(crate) const SIMILAR_MAX: usize = 8;
pub(crate) const LOG_INTERVAL: Duration = Duration::from_secs(300);

/// Hashes of what a line says about its client.
#[derive(Clone, Copy)]
pub(crate) struct Detail {
    exact: u64,
    similar: u64,
}

impl Detail {
    pub(crate) fn new(keys: Option<&str>, reason: &str) -> Detail {
        Detail {
            exact: hash((keys, reason)),
            // The reason for an expired certificate changes every second.
            similar: hash(reason.replace(|c: char| c.is_ascii_digit(), "")),
        }
    }
}

fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(value)
}

struct Line {
    client: Client,
    detail: Detail,
    time: Instant,
}

#[derive(Default)]
pub(crate) struct LogLimit {
    lines: Vec<Line>,
    /// The times of the last lines of existing users, whose number only an administrator can raise.
    users: HashMap<Name, Instant>,
    unnamed: u64,
    unnamed_logged: Option<Instant>,
}

impl LogLimit {
    pub(crate) fn admit(&mut self, client: &Client, detail: Detail, now: Instant) -> bool {
        let is_recent = |time: &Instant| now - *time < LOG_INTERVAL;
        self.lines.retain(|line| is_recent(&line.time));
        let is_similar = |line: &&Line| line.detail.similar == detail.similar && line.client == *client;
        let similar = self.lines.iter().filter(is_similar);
        if similar.clone().any(|line| line.detail.exact == detail.exact) {
            return false;
        }
        let user = client.user.existing();
        let is_new_user = user.is_some_and(|user| !self.users.get(user).is_some_and(is_recent));
        let has_place = similar.count() < SIMILAR_MAX && self.take_place(client, detail, now);
        if !has_place && !is_new_user {
            self.unnamed += 1;
            return false;
        }
        self.users.extend(user.map(|user| (user.clone(), now)));
        true
    }

    /// A newcomer loses a tie, so that a flood cannot get more lines by pushing out its own entries.
    fn take_place(&mut self, client: &Client, detail: Detail, time: Instant) -> bool {
        let client = client.clone();
        self.lines.push(Line { client, detail, time });
        if self.lines.len() <= LOGGED_MAX {
            return true;
        }
        let crowding = crowding(self.lines.iter().map(|line| line.client.sender()));
        let position = (0..=LOGGED_MAX)
            .max_by_key(|at| (crowding[*at], *at))
            .unwrap_or(0);
        self.lines.remove(position);
        position != LOGGED_MAX
    }

    /// Returns the number of failures without a line, at most once in an interval.
    pub(crate) fn take_unnamed(&mut self, now: Instant) -> Option<u64> {
        let is_recent = |time: &Instant| now - *time < LOG_INTERVAL;
        self.users.retain(|_, time| is_recent(time));
        if self.unnamed == 0 || self.unnamed_logged.as_ref().is_some_and(is_recent) {
            return None;
        }
        self.unnamed_logged = Some(now);
        Some(std::mem::take(&mut self.unnamed))
    }
}
