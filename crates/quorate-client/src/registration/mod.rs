//! Keys that exist for as long as their program runs.

mod keeper;

use crate::keys::bytes;
use crate::revocation::OwnedLease;
use crate::updates::{Task, latest};
use crate::{Client, Result, Updates};
use bytes::Bytes;
use keeper::Keeper;
pub use keeper::RegistrationState;
use std::fmt;
use tokio::sync::watch;

/// A key that stays registered until this value is dropped. See [`Client::register`].
#[must_use = "the key is deleted when the registration is dropped"]
pub struct Registration {
    // Dropped before the lease, which the task would otherwise grant again.
    task: Task,
    lease: OwnedLease,
    value: watch::Sender<Bytes>,
    state: watch::Receiver<RegistrationState>,
}

/// # Service registration
impl Client {
    /// Writes a key, and keeps it there for as long as you keep the result. The user needs permission to read and write it.
    ///
    /// The key comes back after any outage, and if somebody deletes it. It is deleted at once when you drop the
    /// registration or `main` returns, and after the [TTL](Client::with_ttl) if your program is killed.
    ///
    /// A new registration takes over an existing key, so a program that restarts after a crash doesn't have to wait. If
    /// the previous owner is still running, it reports that it is [displaced](RegistrationState::Displaced).
    pub async fn register(&self, key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> Result<Registration> {
        let keeper = Keeper::new(self, bytes(key), bytes(value));
        let lease = self.own(keeper.lease);
        let renewals = keeper.begin().await?;
        Ok(Registration {
            lease,
            value: keeper.value.clone(),
            state: keeper.state.subscribe(),
            task: Task(tokio::spawn(keeper.run(renewals)).abort_handle()),
        })
    }
}

impl Registration {
    /// Returns whether others can find you, for example for a readiness check.
    pub fn state(&self) -> RegistrationState {
        self.state.borrow().clone()
    }

    /// Returns the current state, and then each change. The stream ends with the registration.
    pub fn updates(&self) -> Updates<RegistrationState> {
        Updates::new(latest(self.state.clone()))
    }

    /// Changes the value. It is written in the background.
    pub fn set_value(&self, value: impl AsRef<[u8]>) {
        self.value.send_replace(bytes(value));
    }

    /// Deletes the key, and waits for the cluster to confirm that. After an error, the attempts continue in the background.
    /// A key that somebody else has overwritten stays.
    pub async fn deregister(self) -> Result<()> {
        drop(self.task);
        Ok(self.lease.revoke().await?)
    }
}

impl fmt::Debug for Registration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Registration").field(&self.state()).finish()
    }
}
