//! Records damage, and reports it to the owner of the node.

use super::{Integrity, turns};
use crate::Maintenance;
use startup::repair::{Damage, Part};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use storage::Backend;
use support::member_dir;

impl Integrity {
    /// Returns the known damage of the store in use.
    pub(super) fn store_damage(&self) -> Option<String> {
        let backend = self.node.store.backend();
        let found = self.damaged_store.lock().clone();
        let found = found.filter(|(store, _)| Weak::ptr_eq(store, &Arc::downgrade(&backend)));
        backend.damage().or(found.map(|(_, reason)| reason))
    }

    /// Returns the known damage. The repair of the log includes the store.
    pub(super) fn damage(&self) -> Option<Damage> {
        let log = self.log.lock().clone();
        let of = |part, reason: Option<String>| reason.map(|reason| Damage { part, reason });
        of(Part::Log, log).or_else(|| of(Part::Store, self.store_damage()))
    }

    /// Takes note of an applied request, if it announces a repair.
    pub(crate) fn note_announcement(&self, request: &model::Request) {
        match turns::announcer(request) {
            None => {}
            Some(member) if member == self.node.member => self.turns.lock().on_own(self.node.clock.now()),
            member => self.turns.lock().on_other(member, self.node.clock.now()),
        }
    }

    /// Takes note of an installed snapshot, which may contain announcements of repairs.
    pub(crate) fn note_snapshot(&self) {
        self.turns.lock().on_other(None, self.node.clock.now());
    }

    /// Records `error` of `store` if it is damage, and returns it.
    pub(super) fn note_store_error(&self, store: &Arc<dyn Backend>, error: storage::Error) -> storage::Error {
        if let storage::Error::Corrupt(reason) = &error
            && Arc::ptr_eq(store, &self.node.store.backend())
        {
            *self.damaged_store.lock() = Some((Arc::downgrade(store), reason.clone()));
            self.node.wakeups.integrity.wake();
        }
        error
    }

    /// Returns an unused path in a directory that each start empties.
    pub(super) fn scratch(&self, purpose: &str) -> PathBuf {
        let number = self.next_scratch.fetch_add(1, Ordering::Relaxed);
        member_dir::join(&self.node.resources.data_dir, member_dir::SNAPSHOTS)
            .join(format!("{purpose}-{number}"))
    }
}

impl Maintenance<'_> {
    /// Begins the regular verification of all files, if the options ask for it. Later calls have no effect.
    pub fn start_verification(self) {
        if let Some(interval) = self.node.options.verify_files_interval
            && !self.state.integrity.is_verifying.swap(true, Ordering::Relaxed)
        {
            self.state.integrity.metrics.interval.set(interval.as_secs_f64());
            self.node.wakeups.verification.wake();
        }
    }

    /// Returns the damage of this member's files, as far as it is known. Also works after the node has stopped.
    pub fn damage(self) -> Option<Damage> {
        self.state.integrity.damage()
    }

    /// Waits until this member has damaged files and the cluster can do without it. Stop it then, and repair it.
    pub async fn needs_repair(self) -> Damage {
        let mut changes = self.state.integrity.needs_repair.subscribe();
        loop {
            if let Some(damage) = changes.borrow_and_update().clone() {
                return damage;
            }
            // The sender lives as long as the node.
            let _ = changes.changed().await;
        }
    }
}
