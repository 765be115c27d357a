//! The decision for one key.

use crate::PrefixBug;
use mvcc::Kv;
use seeded_bugs::seeded_bug;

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
    /// The key or its lease changed during the run, so the key was not written.
    Conflict,
}

impl Policy {
    /// Returns the action for a key of the backup, and the lease to write it with. `has_lease` is whether the cluster
    /// has the lease of `saved`.
    #[seeded_bug(PrefixBug::DropsLease, if is_expired {..} else {..} => 0)]
    #[seeded_bug(PrefixBug::RevivesExpiredKey, !self.include_expired => false)]
    #[seeded_bug(PrefixBug::AlwaysOverwrites, self.overwrite => true)]
    pub(crate) fn decide(&self, saved: &Kv, live: Option<&Kv>, has_lease: bool) -> (Action, i64) {
        let is_expired = saved.lease != 0 && !has_lease;
        let lease = if is_expired { 0 } else { saved.lease };
        let action = match live {
            // The owner of an expired key can have written it again with a new lease.
            Some(live) if live.value == saved.value && (is_expired || live.lease == lease) => {
                Action::Unchanged
            }
            _ if is_expired && !self.include_expired => Action::SkipExpired,
            None => Action::Create,
            Some(_) if self.overwrite => Action::Overwrite,
            Some(_) => Action::KeepChanged,
        };
        (action, lease)
    }
}
