//! The decision for one key.

use crate::prefix::PrefixBug;
use mvcc::Kv;
use support::seeded_bugs::seeded_bug;

/// The changes that a run may make. Without any option, it only creates missing keys.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Policy {
    /// Writes to the cluster. Otherwise the run is a preview.
    pub apply: bool,
    /// Replaces keys that differ from the backup.
    pub overwrite: bool,
    /// Deletes keys that the backup does not have.
    pub delete_extra: bool,
    /// Restores keys whose lease has expired, without a lease. Such keys are often locks or registrations of processes
    /// that have ended.
    pub include_expired: bool,
}

/// The result for one key.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Action {
    /// The key is missing, and is created.
    Create,
    /// The key differs, and is replaced.
    Overwrite,
    /// The backup does not have the key, and it is deleted.
    Delete,
    /// The key is the same as in the backup.
    Unchanged,
    /// The key differs, and stays.
    KeepChanged,
    /// The backup does not have the key, and it stays.
    KeepExtra,
    /// The lease of the key in the backup has expired, so the key is not restored.
    SkipExpired,
    /// The key has a lease in the cluster, or had one in the backup that still exists, so it stays as it is.
    SkipLeased,
    /// The key changed during the run, so the key was not written.
    Conflict,
}

impl Policy {
    /// Returns the action for a key of the backup. `has_lease` is whether the cluster has the lease of `saved`. Even then,
    /// its owner may have released the lock or ended the registration.
    #[seeded_bug(PrefixBug::RevivesLeasedKey, has_lease || live.is_some_and(is_leased) => live.is_some_and(is_leased))]
    #[seeded_bug(PrefixBug::RevivesExpiredKey, !self.include_expired => false)]
    #[seeded_bug(PrefixBug::AlwaysOverwrites, self.overwrite => true)]
    pub(crate) fn decide(&self, saved: &Kv, live: Option<&Kv>, has_lease: bool) -> Action {
        let is_expired = saved.lease != 0 && !has_lease;
        match live {
            // The owner of an expired key can have written it again with a new lease.
            Some(live) if live.value == saved.value && (is_expired || live.lease == saved.lease) => {
                Action::Unchanged
            }
            _ if has_lease || live.is_some_and(is_leased) => Action::SkipLeased,
            _ if is_expired && !self.include_expired => Action::SkipExpired,
            None => Action::Create,
            Some(_) if self.overwrite => Action::Overwrite,
            Some(_) => Action::KeepChanged,
        }
    }

    /// Returns the action for a key that only the cluster has.
    pub(crate) fn decide_extra(&self, live: &Kv) -> Action {
        match (self.delete_extra, is_leased(live)) {
            (true, true) => Action::SkipLeased,
            (true, false) => Action::Delete,
            (false, _) => Action::KeepExtra,
        }
    }
}

#[seeded_bug(PrefixBug::ReplacesLeasedKey, return false)]
fn is_leased(live: &Kv) -> bool {
    live.lease != 0
}
