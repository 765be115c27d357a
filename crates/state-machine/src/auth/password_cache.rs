//! Remembers passwords that bcrypt has verified, so that the next login does not pay for it again.
//!
//! An entry is an HMAC-SHA-256 of the user's name, the stored hash and the password, so it stops matching as soon as the
//! user is deleted or the password changes. Every process generates its own random key, and neither the key nor the entries
//! leave its memory.

use parking_lot::Mutex;
use ring::hmac;
use ring::rand::SystemRandom;
use std::collections::HashMap;
use std::fmt;
use support::seeded_bugs::seeded_bug;

const USERS_DEFAULT: usize = 10_000;

support::seeded_bugs::declare! {
    /// Bugs that the model of logins must find.
    pub enum PasswordCacheBug {
        /// A check that ends after a password change brings the old password back.
        StoredHashIgnored,
        /// Any password of a user who has logged in is accepted.
        PasswordIgnored,
    }
}

/// A keyed hash of a user name, that user's stored hash, and a password. It stops matching as soon as the stored hash
/// changes. The key is secret, so the time that a comparison takes reveals nothing about a password.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct Fingerprint([u8; 32]);

/// The last verified password of each recently active user. A lookup tests a guess almost for free, so the caller must
/// make every miss pay for a real check.
pub struct PasswordCache {
    /// `None` if the system had no random numbers, which turns the cache off.
    key: Option<hmac::Key>,
    state: Mutex<State>,
}

struct State {
    capacity: usize,
    uses: u64,
    users: HashMap<String, Entry>,
}

struct Entry {
    fingerprint: Fingerprint,
    last_use: u64,
}

impl PasswordCache {
    pub(crate) fn new() -> PasswordCache {
        PasswordCache {
            key: hmac::Key::generate(hmac::HMAC_SHA256, &SystemRandom::new()).ok(),
            state: Mutex::new(State {
                capacity: USERS_DEFAULT,
                uses: 0,
                users: HashMap::new(),
            }),
        }
    }

    /// Empties the cache and sets its maximum number of users. Zero turns it off.
    pub fn set_capacity(&self, users: usize) {
        self.state.lock().capacity = users;
        self.clear();
    }

    /// Returns the fingerprint of a login, or `None` if the cache is off.
    #[seeded_bug(PasswordCacheBug::StoredHashIgnored, stored_hash => &[])]
    #[seeded_bug(PasswordCacheBug::PasswordIgnored, password.as_bytes() => &[])]
    pub fn fingerprint(&self, user: &str, stored_hash: &[u8], password: &str) -> Option<Fingerprint> {
        let key = self.key.as_ref().filter(|_| self.state.lock().capacity > 0)?;
        let mut context = hmac::Context::with_key(key);
        let parts: [&[u8]; 3] = [user.as_bytes(), stored_hash, password.as_bytes()];
        for part in parts {
            context.update(&part.len().to_be_bytes());
            context.update(part);
        }
        context.sign().as_ref().try_into().ok().map(Fingerprint)
    }

    /// Returns whether this login has been verified.
    pub fn contains(&self, user: &str, fingerprint: Fingerprint) -> bool {
        let state = &mut *self.state.lock();
        let Some(entry) = state
            .users
            .get_mut(user)
            .filter(|entry| entry.fingerprint == fingerprint)
        else {
            return false;
        };
        state.uses += 1;
        entry.last_use = state.uses;
        true
    }

    /// Remembers a verified login. A full cache forgets the user whose last login is oldest.
    pub fn insert(&self, user: String, fingerprint: Fingerprint) {
        let state = &mut *self.state.lock();
        state.uses += 1;
        let last_use = state.uses;
        state.users.insert(
            user,
            Entry {
                fingerprint,
                last_use,
            },
        );
        if state.users.len() > state.capacity {
            // A scan costs little next to the bcrypt run that has just ended.
            let oldest = state.users.values().map(|entry| entry.last_use).min();
            state.users.retain(|_, entry| Some(entry.last_use) != oldest);
        }
    }

    pub(crate) fn remove(&self, user: &str) {
        self.state.lock().users.remove(user);
    }

    pub(crate) fn clear(&self) {
        self.state.lock().users.clear();
    }
}

impl fmt::Debug for PasswordCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PasswordCache").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_cache_forgets_the_least_recent_user() {
        let cache = PasswordCache::new();
        cache.set_capacity(2);
        let login = |user| cache.fingerprint(user, b"hash", "secret").unwrap();
        cache.insert("a".into(), login("a"));
        cache.insert("b".into(), login("b"));
        assert!(cache.contains("a", login("a")));
        cache.insert("c".into(), login("c"));
        assert_eq!(
            ["a", "b", "c"].map(|user| cache.contains(user, login(user))),
            [true, false, true]
        );
    }

    #[test]
    fn each_cache_has_its_own_key() {
        let [one, other] =
            [(); 2].map(|()| PasswordCache::new().fingerprint("a", b"hash", "secret").unwrap());
        assert!(one != other);
    }
}
