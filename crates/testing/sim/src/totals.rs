//! Statistics of runs.

use std::collections::BTreeMap;

/// How often each fault, action and outcome has occurred in one or many runs.
#[derive(Clone, Debug, Default)]
pub struct Totals(BTreeMap<&'static str, u64>);

impl Totals {
    pub(crate) fn count(&mut self, name: &'static str, times: u64) {
        *self.0.entry(name).or_default() += times;
    }

    /// Adds the statistics of another run.
    pub fn add(&mut self, other: &Totals) {
        other.0.iter().for_each(|(name, times)| self.count(name, *times));
    }

    /// Returns each name with its count.
    #[doc(hidden)]
    pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
        self.0.iter().map(|(name, times)| (*name, *times))
    }

    /// Returns the share of the operator's acknowledged writes that old copies have exempted from the checks for a loss.
    pub fn exempt_percent(&self) -> f64 {
        100.0 * self["exempt writes"] as f64 / self["acknowledged writes"].max(1) as f64
    }
}

impl std::ops::Index<&str> for Totals {
    type Output = u64;

    fn index(&self, name: &str) -> &u64 {
        self.0.get(name).unwrap_or(&0)
    }
}
