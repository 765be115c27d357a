//! The age of the data on the screens.

use super::App;
use crate::print::age;
use crate::print::console::printable;

/// When data was loaded, and whether it could be refreshed.
#[derive(Clone, Default)]
pub(super) struct Age {
    pub(crate) loaded_ms: i64,
    /// The error of the last attempt, if it failed.
    pub(crate) failure: Option<String>,
    /// Whether the member had no leader, so that its data may have been outdated.
    pub(crate) is_unconfirmed: bool,
}

/// Time after which the overview counts as old, although its requests have not failed yet.
const OVERVIEW_AGE_MAX_MS: i64 = 6000;

impl App {
    /// Sets the time of day, in milliseconds since 1970. Data that is loaded next has this time.
    pub fn set_time(&mut self, now_ms: i64) {
        self.now_ms = now_ms;
    }

    /// Returns the age of the overview in milliseconds, if it could not be refreshed. The state of the cluster is then unknown.
    pub(in crate::ui) fn outage(&self) -> Option<i64> {
        let age = self.now_ms - self.overview_age.loaded_ms;
        let is_old = self.overview_age.failure.is_some() || age > OVERVIEW_AGE_MAX_MS;
        (self.overview.is_some() && is_old).then_some(age)
    }

    /// Returns whether the member was last seen without a leader, so that it can only show its own state.
    pub(in crate::ui) fn has_no_leader(&self) -> bool {
        self.overview
            .as_ref()
            .is_some_and(|overview| overview.leader == 0)
    }

    /// Returns the age of the visible data in words, and whether it may be outdated.
    pub(in crate::ui) fn age(&self) -> Option<(String, bool)> {
        let page = self.page();
        page.data.as_ref().filter(|_| self.now_ms != 0)?;
        let ago = format!("loaded {} ago", age::period(self.now_ms - page.age.loaded_ms));
        Some(match &page.age.failure {
            Some(failure) => (format!("OLD, {ago}: {}", printable(failure.as_bytes())), true),
            None if self.outage().is_some() => (format!("OLD, {ago}"), true),
            None if page.age.is_unconfirmed => (format!("{ago} without a leader, may be outdated"), true),
            None => (ago, false),
        })
    }
}
