//! When each user was created and last got a password, so that a change to one user leaves the others alone.
//!
//! etcd has one auth revision for everything, and applying a log entry must give the same result as in etcd. This history is
//! therefore neither stored nor used to apply entries. A member knows only the part that it has seen since its start.

use crate::auth::{AuthSnapshot, Principal};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use rpds::RedBlackTreeMapSync;
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the model of logins in a cluster must find.
    pub enum AccountBug {
        /// A new user inherits the streams of a deleted one with the same name.
        NameIdentifiesUser,
        /// A request that was identified before a password change is still served after it.
        PasswordChangeIgnored,
        /// A snapshot hides that a user was replaced.
        SnapshotKeepsAccounts,
        /// After a restart, a JWT for an old password works again.
        StampIgnored,
        /// After a restore, a JWT with a high auth revision survives a password change.
        RevisionTrusted,
    }
}

/// All fields are auth revisions.
#[derive(Clone, Copy, Debug, Default)]
struct Account {
    exists_since: u64,
    same_password_since: u64,
    /// Earlier logins are known to be revoked. In contrast, the other fields can be too high for lack of knowledge.
    revoked_at: u64,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct AccountHistory {
    loaded_at: u64,
    pub(crate) disabled_at: u64,
    /// The users that have changed since `loaded_at`.
    changed: RedBlackTreeMapSync<String, Account>,
}

impl PartialEq for AccountHistory {
    /// Members with the same users and roles are in the same state, however much of the past they know.
    fn eq(&self, _: &AccountHistory) -> bool {
        true
    }
}

impl Account {
    fn known_since(revision: u64) -> Account {
        Account {
            exists_since: revision,
            same_password_since: revision,
            revoked_at: 0,
        }
    }
}

impl AccountHistory {
    pub(crate) fn loaded(revision: u64) -> AccountHistory {
        AccountHistory {
            loaded_at: revision,
            ..AccountHistory::default()
        }
    }

    fn account(&self, user: &str) -> Account {
        self.changed
            .get(user)
            .copied()
            .unwrap_or(Account::known_since(self.loaded_at))
    }

    fn set(&mut self, user: &str, account: Account) {
        self.changed.insert_mut(user.to_owned(), account);
    }
}

impl AuthSnapshot {
    pub(crate) fn note_creation(&mut self, user: &str) {
        self.history.set(user, Account::known_since(self.revision));
        self.note_password(user);
    }

    pub(crate) fn note_password(&mut self, user: &str) {
        let account = Account {
            same_password_since: self.revision,
            revoked_at: self.revision,
            ..self.history.account(user)
        };
        self.history.set(user, account);
    }

    pub(crate) fn note_deletion(&mut self, user: &str) {
        self.history.changed.remove_mut(user);
    }

    pub(crate) fn note_disabling(&mut self) {
        self.history.disabled_at = self.revision;
    }

    /// Keeps what an `older` state knew about the users that have not changed. Hashes are salted, so the same hash means the
    /// same user. Another hash may belong to another user.
    #[seeded_bug(AccountBug::SnapshotKeepsAccounts, old.user.password == new.user.password => true)]
    pub(crate) fn continue_history(&mut self, older: &AuthSnapshot) {
        self.history.disabled_at = older.history.disabled_at;
        if !self.enabled {
            self.note_disabling();
        }
        for (name, new) in &self.users {
            if older
                .users
                .get(name)
                .is_some_and(|old| old.user.password == new.user.password)
            {
                let mut account = older.history.account(name);
                if new.user.password.is_empty() {
                    account.same_password_since = self.revision;
                }
                self.history.set(name, account);
            }
        }
    }

    /// Returns whether the principal's user still exists, as opposed to another one with the same name.
    #[seeded_bug(AccountBug::NameIdentifiesUser, self.history.account(principal.user).exists_since => 0)]
    pub fn has_same_user(&self, principal: Principal<'_>) -> bool {
        self.users.contains_key(principal.user)
            && principal.revision >= self.history.account(principal.user).exists_since
    }

    /// Returns whether credentials that were valid at the principal's revision are known to be valid now.
    #[seeded_bug(AccountBug::PasswordChangeIgnored, account.same_password_since => account.exists_since)]
    pub fn has_same_credentials(&self, principal: Principal<'_>) -> bool {
        let account = self.history.account(principal.user);
        self.users.contains_key(principal.user)
            && principal.revision >= self.history.disabled_at.max(account.same_password_since)
    }

    /// Brings a principal up to the current revision, if its credentials are still valid.
    #[inline]
    pub fn refresh<'a>(&self, mut principal: Principal<'a>) -> Principal<'a> {
        if (1..self.revision).contains(&principal.revision) && self.has_same_credentials(principal) {
            principal.revision = self.revision;
        }
        principal
    }

    /// Returns a text that changes with the user's password. Without the secret salt, it is useless for guessing.
    pub(crate) fn password_stamp(&self, user: &str) -> Option<String> {
        let hash = &self.users.get(user)?.user.password;
        Some(BASE64_URL_SAFE_NO_PAD.encode(&digest(&SHA256, hash).as_ref()[..12]))
    }

    /// Like [`AuthSnapshot::has_same_credentials`], but the stamp also vouches for the time before this member's start.
    #[seeded_bug(AccountBug::StampIgnored, current == stamp => true)]
    pub(crate) fn accepts_stamp(&self, principal: Principal<'_>, stamp: &str) -> bool {
        let revoked_at = self
            .history
            .account(principal.user)
            .revoked_at
            .max(self.history.disabled_at);
        principal.revision >= revoked_at
            && self
                .password_stamp(principal.user)
                .is_some_and(|current| current == stamp)
    }
}
