//! Records damage, and reports it to the owner of the node.

use super::turns;
use crate::Handle;
use crate::state::shared::Shared;
use startup::repair::{Damage, Part};
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use storage::Backend;
use support::member_dir;

impl Shared {
    /// Returns the known damage of the store in use.
    pub fn store_damage(&self) -> Option<String> {
        let backend = self.store.backend();
        let found = self.integrity.store.lock().clone();
        let found = found.filter(|(store, _)| Weak::ptr_eq(store, &Arc::downgrade(&backend)));
        backend.damage().or(found.map(|(_, reason)| reason))
    }

    /// Returns the known damage. The repair of the log includes the store.
    pub fn damage(&self) -> Option<Damage> {
        let log = self.integrity.log.lock().clone();
        let of = |part, reason: Option<String>| reason.map(|reason| Damage { part, reason });
        of(Part::Log, log).or_else(|| of(Part::Store, self.store_damage()))
    }

    /// Takes note of an applied request, if it announces a repair.
    pub fn note_announcement(&self, request: &model::Request) {
        match turns::announcer(request) {
            None => {}
            Some(member) if member == self.member => self.integrity.turns.lock().on_own(self.clock.now()),
            member => self.integrity.turns.lock().on_other(member, self.clock.now()),
        }
    }

    /// Records `error` of `store` if it is damage, and returns it.
    pub(super) fn note_store_error(&self, store: &Arc<dyn Backend>, error: storage::Error) -> storage::Error {
        if let storage::Error::Corrupt(reason) = &error
            && Arc::ptr_eq(store, &self.store.backend())
        {
            *self.integrity.store.lock() = Some((Arc::downgrade(store), reason.clone()));
            self.wakeups.integrity.wake();
        }
        error
    }

    /// Returns an unused path in a directory that each start empties.
    pub(super) fn scratch(&self, purpose: &str) -> PathBuf {
        let number = self.integrity.next_scratch.fetch_add(1, Ordering::Relaxed);
        member_dir::join(&self.resources.data_dir, member_dir::SNAPSHOTS).join(format!("{purpose}-{number}"))
    }
}

impl Handle {
    /// Begins the regular verification of all files, if the options ask for it. Later calls have no effect.
    pub fn start_verification(&self) {
        if let Some(interval) = self.node.options.verify_files_interval
            && !self.node.integrity.is_verifying.swap(true, Ordering::Relaxed)
        {
            self.node.integrity.metrics.interval.set(interval.as_secs_f64());
            self.node.wakeups.verification.wake();
        }
    }

    /// Returns the damage of this member's files, as far as it is known. Also works after the node has stopped.
    pub fn damage(&self) -> Option<Damage> {
        self.node.damage()
    }

    /// Waits until this member has damaged files and the cluster can do without it. Stop it then, and repair it.
    pub async fn needs_repair(&self) -> Damage {
        let mut changes = self.node.integrity.needs_repair.subscribe();
        loop {
            if let Some(damage) = changes.borrow_and_update().clone() {
                return damage;
            }
            // The sender lives as long as the node.
            let _ = changes.changed().await;
        }
    }
}
