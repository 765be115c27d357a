//! Permissions of all users at one moment.

use crate::auth::account_history::AccountHistory;
use crate::auth::grants::{Access, GrantBug, Grants, RecentTrees, RolePermissions, Roles};
use crate::auth::password;
use bytes::Bytes;
use model::pb::authpb::User;
use model::{KeyRange, Rejection, Request};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};
use std::fmt;
use std::ops::Bound;
use std::sync::{Arc, Weak};
use support::seeded_bugs::{SeededBug, seeded_bug};

/// Name of the user that must exist, and of the role with every permission.
pub(crate) const ROOT: &str = "root";

/// User of a request, as sent with a command. Anonymous by default.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Principal<'a> {
    /// User name; empty if anonymous.
    pub user: &'a str,
    /// Auth revision of the credentials; 0 if anonymous.
    pub revision: u64,
}

/// Data to check a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The stored bcrypt hash.
    pub hash: Bytes,
    /// Auth revision at that moment. If it has changed when the token is created, the check must be repeated.
    pub revision: u64,
}

/// Users and roles, prepared for permission checks. Immutable, so all checks with it use the state of one moment.
/// Copies share users and roles.
#[derive(Clone, PartialEq, Debug)]
pub struct AuthSnapshot {
    pub(crate) enabled: bool,
    pub(crate) revision: u64,
    pub(crate) users: RedBlackTreeMapSync<String, Arc<UserPermissions>>,
    pub(crate) roles: RoleMap,
    /// The name of each role with that of each user who has it.
    holders: RedBlackTreeSetSync<(String, String)>,
    pub(crate) history: AccountHistory,
    trees: RecentTrees,
}

type RoleMap = RedBlackTreeMapSync<String, Arc<RolePermissions>>;

/// Identifies the permissions that a user had at one moment, see [`AuthSnapshot::has_same_permissions`].
pub struct PermissionsVersion {
    account: Weak<UserPermissions>,
    revision: u64,
}

/// A user and the permissions of its roles.
#[derive(PartialEq)]
pub(crate) struct UserPermissions {
    pub(crate) user: User,
    is_root: bool,
    roles: Roles,
}

impl UserPermissions {
    fn new(user: User, roles: &RoleMap) -> UserPermissions {
        UserPermissions {
            is_root: user.roles.iter().any(|role| role == ROOT),
            roles: user
                .roles
                .iter()
                .filter_map(|name| roles.get(name))
                .cloned()
                .collect(),
            user,
        }
    }

    pub(crate) fn has_no_password(&self) -> bool {
        self.user.options.is_some_and(|options| options.no_password)
    }

    fn grants(&self, access: Access) -> Grants<'_> {
        Grants {
            roles: &self.roles,
            access,
        }
    }
}

impl fmt::Debug for Credentials {
    /// Omits the hash, which must not be logged.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credentials")
            .field("revision", &self.revision)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for UserPermissions {
    /// Omits the hash, which must not be logged.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("UserPermissions")
            .field("roles", &self.user.roles)
            .finish_non_exhaustive()
    }
}

impl Default for AuthSnapshot {
    /// Returns a state without users, with authentication disabled and auth revision 1.
    fn default() -> AuthSnapshot {
        AuthSnapshot {
            enabled: false,
            revision: 1,
            users: RedBlackTreeMapSync::default(),
            roles: RoleMap::default(),
            holders: RedBlackTreeSetSync::default(),
            history: AccountHistory::default(),
            trees: RecentTrees::default(),
        }
    }
}

impl AuthSnapshot {
    /// Adds or replaces a user, with the present permissions of its roles.
    #[seeded_bug(GrantBug::HolderForgotten, self.holders.insert_mut(..) => ())]
    pub(crate) fn set_user(&mut self, name: &str, user: User) {
        let old = self.users.get(name).cloned();
        let held = old.as_ref().map_or(&[][..], |old| &old.user.roles);
        // A change adds or removes one role, so only a few differ.
        let same_start = held.iter().zip(&user.roles).take_while(|(a, b)| a == b).count();
        let (held, new) = (&held[same_start..], &user.roles[same_start..]);
        let ends = held.iter().rev().zip(new.iter().rev());
        let same_end = ends.take_while(|(a, b)| a == b).count();
        for role in &held[..held.len() - same_end] {
            if !user.roles.contains(role) {
                self.holders.remove_mut(&(role.clone(), name.to_owned()));
            }
        }
        for role in &new[..new.len() - same_end] {
            self.holders.insert_mut((role.clone(), name.to_owned()));
        }
        let account = UserPermissions::new(user, &self.roles);
        self.users.insert_mut(name.to_owned(), Arc::new(account));
    }

    pub(crate) fn remove_user(&mut self, name: &str) {
        self.set_user(name, User::default());
        self.users.remove_mut(name);
    }

    /// Returns the users that have a role, ordered by their names.
    pub(crate) fn holders(&self, role: &str) -> Vec<(String, User)> {
        let pairs = self.holders.range((role.to_owned(), String::new())..);
        pairs
            .take_while(|(held, _)| held == role)
            .filter_map(|(_, name)| Some((name.clone(), self.users.get(name)?.user.clone())))
            .collect()
    }

    /// Returns the version of a user's permissions; `None` for an unknown user, and while authentication is disabled.
    pub fn permissions_version(&self, user: &str) -> Option<PermissionsVersion> {
        let account = self.users.get(user).filter(|_| self.enabled)?;
        Some(PermissionsVersion {
            account: Arc::downgrade(account),
            revision: self.revision,
        })
    }

    /// Returns whether a user is known to have had the same permissions at all times since an `earlier` version.
    #[seeded_bug(GrantBug::DisablingOverlooked, self.history.disabled_at => 0)]
    pub fn has_same_permissions(&self, user: &str, earlier: &PermissionsVersion) -> bool {
        let is_same = |account| std::ptr::eq(Arc::as_ptr(account), earlier.account.as_ptr());
        self.users.get(user).is_some_and(is_same) && earlier.revision >= self.history.disabled_at
    }

    /// Returns whether authentication is enabled.
    pub fn is_enabled(&self) -> bool {
        self.enabled
    }

    /// Returns the auth revision, which increases with every change of users and roles.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Returns the data to check the password of an Authenticate request.
    ///
    /// Fails if authentication is disabled, for an unknown user (like a wrong password), and for a user without
    /// password.
    pub fn credentials(&self, user: &str) -> Result<Credentials, Rejection> {
        if !self.enabled {
            return Err(Rejection::AuthNotEnabled);
        }
        let account = self.users.get(user).ok_or(Rejection::AuthFailed)?;
        if account.has_no_password() {
            return Err(Rejection::NoPasswordUser);
        }
        Ok(Credentials {
            hash: account.user.password.clone(),
            revision: self.revision,
        })
    }

    /// Returns the approximate memory for the list in the response to a request; 0 if it has none.
    pub fn response_bytes(&self, request: &Request) -> usize {
        let name_bytes = |name: &String| 2 * (size_of::<String>() + name.len());
        match request {
            Request::AuthUserList(_) => self.users.keys().map(name_bytes).sum(),
            Request::AuthRoleList(_) => self.roles.keys().map(name_bytes).sum(),
            Request::AuthUserGet(get) => self
                .users
                .get(&get.name)
                .map_or(0, |account| account.user.roles.iter().map(name_bytes).sum()),
            Request::AuthRoleGet(get) => self
                .roles
                .get(&get.role)
                .map_or(0, |found| size_of_val(&found.role.key_permission[..])),
            _ => 0,
        }
    }

    /// Returns whether the user has the role `root`.
    pub fn is_root(&self, user: &str) -> bool {
        self.users.get(user).is_some_and(|account| account.is_root)
    }

    /// Returns whether the user exists, and can only log in with a client certificate.
    pub fn has_no_password(&self, user: &str) -> bool {
        self.users
            .get(user)
            .is_some_and(|account| account.has_no_password())
    }

    /// Returns a hash that matches no password, to verify for the unknown user `name`. Otherwise the response time would
    /// reveal which users exist. Its cost is that of the next user's hash, so that unknown users take as long as known
    /// ones even if the costs differ.
    pub fn dummy_hash(&self, name: &str) -> Bytes {
        let next = (Bound::Excluded(name), Bound::Unbounded);
        let users = self.users.range::<str, _>(next).chain(self.users.iter());
        let cost = users
            .map(|(_, account)| &account.user.password)
            .find_map(password::cost);
        password::dummy_hash(cost.unwrap_or(password::COST_DEFAULT))
    }

    /// Rejects callers that are not a known user (LeaseGrant, MemberList, Status, alarm list).
    pub fn require_user(&self, principal: Principal<'_>) -> Result<(), Rejection> {
        if !self.enabled {
            return Ok(());
        }
        self.require_current(principal)?;
        match self.users.contains_key(principal.user) {
            true => Ok(()),
            // The name in a certificate without such a user.
            false => Err(Rejection::PermissionDenied),
        }
    }

    /// Rejects callers without the role `root` (maintenance, member changes, management of users).
    pub fn require_root(&self, principal: Principal<'_>) -> Result<(), Rejection> {
        if !self.enabled {
            return Ok(());
        }
        self.require_current(principal)?;
        self.require_root_role(principal)
    }

    /// Like [`AuthSnapshot::require_root`], but accepts old credentials. When a command is applied, it must have the
    /// same result as in etcd, which does not compare the revision here.
    pub(crate) fn require_root_role(&self, principal: Principal<'_>) -> Result<(), Rejection> {
        if !self.enabled {
            return Ok(());
        }
        if principal.user.is_empty() {
            return Err(Rejection::UserEmpty);
        }
        match self.users.get(principal.user) {
            None => Err(Rejection::UserNotFound),
            Some(account) if account.is_root => Ok(()),
            Some(_) => Err(Rejection::PermissionDenied),
        }
    }

    /// Rejects callers that may not read all of `range` (Range, Watch). Pass the range as sent by the client, not
    /// normalized.
    pub fn require_read(&self, principal: Principal<'_>, range: &KeyRange) -> Result<(), Rejection> {
        self.require(principal, Access::Read, |grants| {
            grants.covers(range, &self.trees)
        })
    }

    /// Returns the parts of `range` that the caller may read, in order. Rejects callers that may read none of it.
    pub fn readable(&self, principal: Principal<'_>, range: &KeyRange) -> Result<Vec<KeyRange>, Rejection> {
        if !self.enabled {
            return Ok(vec![range.clone()]);
        }
        self.require_current(principal)?;
        let account = self
            .users
            .get(principal.user)
            .ok_or(Rejection::PermissionDenied)?;
        if account.is_root {
            return Ok(vec![range.clone()]);
        }
        let parts = account.grants(Access::Read).intersect(range);
        match parts.is_empty() {
            true => Err(Rejection::PermissionDenied),
            false => Ok(parts),
        }
    }

    /// Returns the ranges that a user may write, in order; none while authentication is disabled.
    pub fn writable(&self, user: &str) -> Vec<KeyRange> {
        match self.users.get(user) {
            Some(_) if !self.enabled => Vec::new(),
            Some(account) if account.is_root => vec![KeyRange::all()],
            Some(account) => account.grants(Access::Write).intersect(&KeyRange::all()),
            None => Vec::new(),
        }
    }

    /// Rejects callers that may not write all of `range`.
    pub fn require_write(&self, principal: Principal<'_>, range: &KeyRange) -> Result<(), Rejection> {
        self.require(principal, Access::Write, |grants| {
            grants.covers(range, &self.trees)
        })
    }

    pub(crate) fn require_key(
        &self,
        principal: Principal<'_>,
        access: Access,
        key: &[u8],
    ) -> Result<(), Rejection> {
        self.require(principal, access, |grants| grants.contains(key))
    }

    pub(crate) fn require(
        &self,
        principal: Principal<'_>,
        access: Access,
        covered: impl FnOnce(Grants<'_>) -> bool,
    ) -> Result<(), Rejection> {
        if !self.enabled {
            return Ok(());
        }
        self.require_current(principal)?;
        match self.users.get(principal.user) {
            Some(account) if account.is_root || covered(account.grants(access)) => Ok(()),
            _ => Err(Rejection::PermissionDenied),
        }
    }

    /// Rejects callers without credentials, and those whose credentials are older than the last change of users and
    /// roles: the user may have lost its roles, its password or everything.
    #[seeded_bug(SeededBug::OldTokenAccepted, principal.revision < self.revision => false)]
    pub(crate) fn require_current(&self, principal: Principal<'_>) -> Result<(), Rejection> {
        if principal.revision == 0 || principal.user.is_empty() {
            Err(Rejection::UserEmpty)
        } else if principal.revision < self.revision {
            Err(Rejection::AuthOldRevision)
        } else {
            Ok(())
        }
    }
}
