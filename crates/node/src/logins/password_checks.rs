//! Checks passwords, with a cache that does not speed up guessing.
//!
//! A hit is answered at once, so a guesser could cancel every attempt that takes longer. A login may therefore look at
//! the cache only if it can pay for a miss: either it has its turn in the [`PasswordQueue`], or its address has *credit*.
//! After a miss, bcrypt runs even if the client has left, and only then does the address get its credit back. All
//! guessers together are thus never more than [`CREDITS`] guesses ahead of bcrypt, and other addresses do not wait.
//!
//! Wrong passwords are remembered too. Repeating one is no new guess, so it costs neither a run of bcrypt nor the credit.

#[cfg(test)]
mod tests;

use super::password_queue::{PasswordQueue, Permit};
use parking_lot::Mutex;
use state_machine::auth::{Fingerprint, Tokens};
use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, watch};

/// Addresses that can owe a check at the same time. With IPv6, a guesser has any number of addresses.
const CREDITS: usize = 256;
/// Wrong passwords that are remembered.
const FAILURES_MAX: usize = 4096;
/// Slows down a client that repeats a wrong password without a pause, as bcrypt would.
const FAILURE_DELAY: Duration = Duration::from_millis(70);

support::seeded_bugs::declare! {
    /// Bugs that the model of logins must find.
    pub(crate) enum LoginBug {
        /// An address keeps its credit after a miss.
        MissNotCharged,
        /// Each further address is a free guess.
        UnlimitedCredits,
        /// A guesser uses up the credit of other addresses.
        CreditShared,
        /// A wrong password is remembered as a correct one.
        FailureCached,
        /// Each repetition of a wrong password runs bcrypt.
        FailureForgotten,
    }
}

/// A password to check.
pub(crate) struct Login<'a> {
    pub(crate) address: Option<IpAddr>,
    pub(crate) user: &'a str,
    pub(crate) stored_hash: &'a [u8],
    pub(crate) password: &'a str,
}

/// Whether a password was correct; `None` until that is known.
type Verdict = watch::Receiver<Option<bool>>;

pub(crate) struct PasswordChecks {
    pub(crate) queue: Arc<PasswordQueue>,
    tokens: Arc<Tokens>,
    credits: Arc<Semaphore>,
    /// The addresses that have logins under way.
    addresses: Mutex<HashMap<Option<IpAddr>, Weak<Address>>>,
    /// Checks that identical logins can wait for.
    running: Mutex<HashMap<Fingerprint, Verdict>>,
    failures: Mutex<HashSet<Fingerprint>>,
}

type Credit = (AddressCredit, OwnedSemaphorePermit);

/// Not a fair semaphore, which would pass the credit to a task that has yet to run. A busy thread would then serve only one
/// waiting login in each round of its thousands of tasks.
#[derive(Default)]
struct Address {
    is_taken: AtomicBool,
    returned: Notify,
}

struct AddressCredit(Arc<Address>);

impl AddressCredit {
    async fn take(address: Arc<Address>) -> AddressCredit {
        loop {
            let returned = address.returned.notified();
            if !address.is_taken.swap(true, Ordering::SeqCst) {
                break;
            }
            returned.await;
        }
        AddressCredit(address)
    }
}

impl Drop for AddressCredit {
    fn drop(&mut self) {
        self.0.is_taken.store(false, Ordering::SeqCst);
        self.0.returned.notify_waiters();
    }
}

impl PasswordChecks {
    pub(crate) fn new(tokens: Arc<Tokens>, running_max: usize) -> Arc<PasswordChecks> {
        Arc::new(PasswordChecks {
            queue: PasswordQueue::new(running_max),
            tokens,
            credits: Arc::new(Semaphore::new(CREDITS)),
            addresses: Mutex::default(),
            running: Mutex::default(),
            failures: Mutex::default(),
        })
    }

    /// Returns whether the password is correct, or `None` if the check was aborted. `verify` runs bcrypt.
    pub(crate) async fn check(
        self: &Arc<Self>,
        login: Login<'_>,
        verify: impl Future<Output = Option<bool>> + Send + 'static,
    ) -> Option<bool> {
        let cache = self.tokens.passwords();
        let fingerprint = cache.fingerprint(login.user, login.stored_hash, login.password);
        let (credit, turn) = tokio::select! {
            biased;
            Some(credit) = self.credit(login.address), if fingerprint.is_some() => (Some(credit), None),
            turn = self.queue.acquire(login.address, login.user) => (None, Some(turn)),
        };
        if fingerprint.is_some_and(|fingerprint| self.failures.lock().contains(&fingerprint)) {
            drop((credit, turn));
            tokio::time::sleep(FAILURE_DELAY).await;
            return Some(false);
        }
        let (mut verdict, check) = {
            let mut running = self.running.lock();
            if fingerprint.is_some_and(|fingerprint| cache.contains(login.user, fingerprint)) {
                return Some(true);
            }
            match fingerprint.and_then(|fingerprint| running.get(&fingerprint)) {
                Some(verdict) => (verdict.clone(), None),
                None => {
                    let (sender, verdict) = watch::channel(None);
                    running.extend(fingerprint.map(|fingerprint| (fingerprint, verdict.clone())));
                    let check = Check {
                        checks: Arc::clone(self),
                        address: login.address,
                        user: login.user.to_owned(),
                        fingerprint,
                        verdict: sender,
                    };
                    (verdict, Some(check))
                }
            }
        };
        match check {
            Some(check) => drop(tokio::spawn(check.run(credit, turn, verify))),
            None => drop((credit, turn)),
        }
        *verdict.wait_for(Option::is_some).await.ok()?
    }

    #[seeded_bug(LoginBug::CreditShared, address => None)]
    #[seeded_bug(LoginBug::UnlimitedCredits, self.credits.add_permits(1))]
    async fn credit(&self, address: Option<IpAddr>) -> Option<Credit> {
        let own = AddressCredit::take(self.state_of(address)).await;
        Some((own, Arc::clone(&self.credits).acquire_owned().await.ok()?))
    }

    #[seeded_bug(LoginBug::FailureForgotten, return)]
    fn remember_failure(&self, fingerprint: Fingerprint) {
        let mut failures = self.failures.lock();
        if failures.len() >= FAILURES_MAX {
            failures.clear();
        }
        failures.insert(fingerprint);
    }

    fn state_of(&self, address: Option<IpAddr>) -> Arc<Address> {
        let mut addresses = self.addresses.lock();
        if let Some(state) = addresses.get(&address).and_then(Weak::upgrade) {
            return state;
        }
        if addresses.len() == addresses.capacity() {
            addresses.retain(|_, state| state.strong_count() > 0);
            // So that the next sweep is as many insertions away as it will cost.
            let active = addresses.len();
            addresses.reserve(active);
        }
        let state = Arc::new(Address::default());
        addresses.insert(address, Arc::downgrade(&state));
        state
    }
}

/// One run of bcrypt. It has a task of its own, which no client can cancel.
struct Check {
    checks: Arc<PasswordChecks>,
    address: Option<IpAddr>,
    user: String,
    fingerprint: Option<Fingerprint>,
    verdict: watch::Sender<Option<bool>>,
}

impl Check {
    #[seeded_bug(LoginBug::MissNotCharged, credit => { drop(_); None })]
    #[seeded_bug(LoginBug::FailureCached, verdict == Some(true) => true)]
    async fn run(
        self,
        credit: Option<Credit>,
        turn: Option<Permit>,
        verify: impl Future<Output = Option<bool>>,
    ) {
        let _credit: Option<Credit> = credit;
        let _turn = match turn {
            Some(turn) => turn,
            None => self.checks.queue.acquire(self.address, &self.user).await,
        };
        self.checks.queue.count_check();
        let verdict = verify.await;
        if let Some(fingerprint) = self.fingerprint.filter(|_| verdict == Some(true)) {
            self.checks
                .tokens
                .passwords()
                .insert(self.user.clone(), fingerprint);
        } else if let (Some(fingerprint), Some(false)) = (self.fingerprint, verdict) {
            self.checks.remember_failure(fingerprint);
        }
        self.verdict.send_replace(verdict);
    }
}

impl Drop for Check {
    fn drop(&mut self) {
        if let Some(fingerprint) = &self.fingerprint {
            self.checks.running.lock().remove(fingerprint);
        }
    }
}
