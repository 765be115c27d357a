//! Commands for users, roles and authentication (etcd server/auth/store.go).

use crate::auth::grants::{GrantBug, RolePermissions};
use crate::auth::permission_order;
use crate::auth::rows::{self, Row};
use crate::auth::snapshot::{AuthSnapshot, ROOT};
use crate::auth::store::AuthStore;
use base64::Engine;
use base64::alphabet;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use bytes::Bytes;
use model::pb::authpb::permission::Type;
use model::pb::authpb::{Permission, Role, User, UserAddOptions};
use model::pb::etcdserverpb as pb;
use model::{KeyRange, LogIndex, Rejection, Request};
use std::sync::Arc;
use support::seeded_bugs::seeded_bug;

type Result<T = ()> = std::result::Result<T, Rejection>;

/// Decoder with the same rules as Go's standard encoding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);

impl AuthStore {
    pub(crate) fn enable(&mut self, rows: &mut Vec<Row>) -> Result {
        if self.snapshot().enabled {
            return Ok(());
        }
        if !self.snapshot().users.contains_key(ROOT) {
            return Err(Rejection::RootUserNotExist);
        }
        if !self.snapshot().is_root(ROOT) {
            return Err(Rejection::RootRoleNotGranted);
        }
        self.snapshot_mut().enabled = true;
        rows.push(rows::enabled(true));
        Ok(())
    }

    pub(crate) fn disable(&mut self, rows: &mut Vec<Row>) -> Result {
        if !self.snapshot().enabled {
            return Ok(());
        }
        let snapshot = self.snapshot_mut();
        snapshot.enabled = false;
        rows.push(rows::enabled(false));
        snapshot.increment_revision(rows);
        snapshot.note_disabling();
        self.tokens().invalidate_all(self.snapshot().revision);
        Ok(())
    }

    /// Creates a token. The proposing member has checked the password, because bcrypt is too slow for apply.
    pub(crate) fn authenticate(
        &mut self,
        request: &pb::InternalAuthenticateRequest,
        index: LogIndex,
    ) -> Result<String> {
        if !self.snapshot().enabled {
            return Err(Rejection::AuthNotEnabled);
        }
        match self.snapshot().users.get(&request.name) {
            Some(account) if !account.has_no_password() => {
                // etcd names the entry before. The token must be the same on all members.
                let before = LogIndex(index.0.saturating_sub(1));
                Ok(self.tokens().assign(&request.name, &request.simple_token, before))
            }
            _ => Err(Rejection::AuthFailed),
        }
    }

    pub(crate) fn user_add(&mut self, request: &pb::AuthUserAddRequest, rows: &mut Vec<Row>) -> Result {
        if request.name.is_empty() {
            return Err(Rejection::UserEmpty);
        }
        if self.snapshot().users.contains_key(&request.name) {
            return Err(Rejection::UserExists);
        }
        let options = request.options.unwrap_or(UserAddOptions { no_password: false });
        let password = stored_password(options.no_password, &request.hashed_password)?;
        let user = User {
            name: Bytes::copy_from_slice(request.name.as_bytes()),
            password,
            roles: Vec::new(),
            options: Some(options),
        };
        self.snapshot_mut().put_user(&request.name, user, rows);
        self.snapshot_mut().note_creation(&request.name);
        Ok(())
    }

    pub(crate) fn user_delete(&mut self, name: &str, rows: &mut Vec<Row>) -> Result {
        if self.snapshot().enabled && name == ROOT {
            return Err(Rejection::InvalidAuthManagement);
        }
        if !self.snapshot().users.contains_key(name) {
            return Err(Rejection::UserNotFound);
        }
        let snapshot = self.snapshot_mut();
        snapshot.remove_user(name);
        rows.push(rows::no_user(name));
        snapshot.increment_revision(rows);
        snapshot.note_deletion(name);
        self.tokens().invalidate_user(name, self.snapshot().revision);
        Ok(())
    }

    pub(crate) fn user_change_password(
        &mut self,
        request: &pb::AuthUserChangePasswordRequest,
        rows: &mut Vec<Row>,
    ) -> Result {
        let account = self
            .snapshot()
            .users
            .get(&request.name)
            .ok_or(Rejection::UserNotFound)?;
        let password = stored_password(account.has_no_password(), &request.hashed_password)?;
        let user = User {
            password,
            ..account.user.clone()
        };
        self.snapshot_mut().put_user(&request.name, user, rows);
        self.snapshot_mut().note_password(&request.name);
        self.tokens()
            .invalidate_user(&request.name, self.snapshot().revision);
        Ok(())
    }

    pub(crate) fn user_grant_role(&mut self, name: &str, role: &str, rows: &mut Vec<Row>) -> Result {
        let account = self.snapshot().users.get(name).ok_or(Rejection::UserNotFound)?;
        // The role root exists implicitly.
        if role != ROOT && !self.snapshot().roles.contains_key(role) {
            return Err(Rejection::RoleNotFound);
        }
        let Err(position) = account
            .user
            .roles
            .binary_search_by(|held| held.as_str().cmp(role))
        else {
            return Ok(());
        };
        let mut user = account.user.clone();
        user.roles.insert(position, role.to_owned());
        self.snapshot_mut().put_user(name, user, rows);
        Ok(())
    }

    pub(crate) fn user_revoke_role(&mut self, name: &str, role: &str, rows: &mut Vec<Row>) -> Result {
        if self.snapshot().enabled && name == ROOT && role == ROOT {
            return Err(Rejection::InvalidAuthManagement);
        }
        let account = self.snapshot().users.get(name).ok_or(Rejection::UserNotFound)?;
        let user = without_role(&account.user, role).ok_or(Rejection::RoleNotGranted)?;
        self.snapshot_mut().put_user(name, user, rows);
        Ok(())
    }

    pub(crate) fn user_roles(&self, name: &str) -> Result<Vec<String>> {
        let account = self.snapshot().users.get(name).ok_or(Rejection::UserNotFound)?;
        Ok(account.user.roles.clone())
    }

    pub(crate) fn role_add(&mut self, name: &str, rows: &mut Vec<Row>) -> Result {
        if name.is_empty() {
            return Err(Rejection::RoleEmpty);
        }
        if self.snapshot().roles.contains_key(name) {
            return Err(Rejection::RoleExists);
        }
        let role = Role {
            name: Bytes::copy_from_slice(name.as_bytes()),
            key_permission: Vec::new(),
        };
        self.snapshot_mut().put_role(name, role, rows);
        Ok(())
    }

    pub(crate) fn role_delete(&mut self, name: &str, rows: &mut Vec<Row>) -> Result {
        if self.snapshot().enabled && name == ROOT {
            return Err(Rejection::InvalidAuthManagement);
        }
        if !self.snapshot().roles.contains_key(name) {
            return Err(Rejection::RoleNotFound);
        }
        let snapshot = self.snapshot_mut();
        snapshot.roles.remove_mut(name);
        rows.push(rows::no_role(name));
        for (holder, user) in snapshot.holders(name) {
            if let Some(user) = without_role(&user, name) {
                rows.push(rows::user(&user));
                snapshot.set_user(&holder, user);
            }
        }
        snapshot.increment_revision(rows);
        Ok(())
    }

    pub(crate) fn role_permissions(&self, name: &str) -> Result<Vec<Permission>> {
        let role = self.snapshot().roles.get(name).ok_or(Rejection::RoleNotFound)?;
        if name == ROOT {
            return Ok(vec![Permission {
                perm_type: Type::Readwrite.into(),
                key: Bytes::new(),
                range_end: Bytes::from_static(&[0]),
            }]);
        }
        Ok(role.role.key_permission.clone())
    }

    pub(crate) fn role_grant_permission(
        &mut self,
        request: &pb::AuthRoleGrantPermissionRequest,
        rows: &mut Vec<Row>,
    ) -> Result {
        let granted = request.perm.as_ref().ok_or(Rejection::PermissionNotGiven)?;
        let range = KeyRange::new(granted.key.clone(), granted.range_end.clone());
        if granted.key.is_empty() || range.is_empty() {
            return Err(Rejection::InvalidAuthManagement);
        }
        let role = self
            .snapshot()
            .roles
            .get(&request.name)
            .ok_or(Rejection::RoleNotFound)?;
        let mut role = role.role.clone();
        // As in etcd, only the first permission with this key can be replaced. Otherwise the range gets a second one.
        let first = role.key_permission.partition_point(|held| held.key < granted.key);
        match role.key_permission.get_mut(first) {
            Some(held) if held.key == granted.key && held.range_end == granted.range_end => {
                held.perm_type = granted.perm_type;
            }
            _ => permission_order::insert(&mut role.key_permission, granted.clone()),
        }
        self.snapshot_mut().put_role(&request.name, role, rows);
        Ok(())
    }

    pub(crate) fn role_revoke_permission(
        &mut self,
        request: &pb::AuthRoleRevokePermissionRequest,
        rows: &mut Vec<Row>,
    ) -> Result {
        let role = self
            .snapshot()
            .roles
            .get(&request.role)
            .ok_or(Rejection::RoleNotFound)?;
        let mut role = role.role.clone();
        let before = role.key_permission.len();
        role.key_permission
            .retain(|held| held.key != request.key || held.range_end != request.range_end);
        if role.key_permission.len() == before {
            return Err(Rejection::PermissionNotGranted);
        }
        self.snapshot_mut().put_role(&request.role, role, rows);
        Ok(())
    }
}

impl AuthSnapshot {
    /// Returns the revocation that must be proposed before a grant, so that the role has only the new permission for
    /// this range. Without it, a wider one remains if the role has another range with the same key: when a grant is
    /// applied, only the first of them can be replaced.
    pub fn revocation_before(&self, request: &Request) -> Option<Request> {
        let Request::AuthRoleGrantPermission(grant) = request else {
            return None;
        };
        let granted = grant.perm.as_ref()?;
        let permissions = &self.roles.get(&grant.name)?.role.key_permission;
        let first = permissions.partition_point(|held| held.key < granted.key);
        let remains = permissions.iter().skip(first + 1).any(|held| {
            held.key == granted.key
                && held.range_end == granted.range_end
                && held.perm_type != granted.perm_type
        });
        let reduces = granted.perm_type != i32::from(Type::Readwrite);
        (remains && reduces).then(|| {
            Request::AuthRoleRevokePermission(pb::AuthRoleRevokePermissionRequest {
                role: grant.name.clone(),
                key: granted.key.clone(),
                range_end: granted.range_end.clone(),
            })
        })
    }

    fn increment_revision(&mut self, rows: &mut Vec<Row>) {
        self.revision += 1;
        rows.push(rows::revision(self.revision));
    }

    fn put_user(&mut self, name: &str, user: User, rows: &mut Vec<Row>) {
        rows.push(rows::user(&user));
        self.set_user(name, user);
        self.increment_revision(rows);
    }

    #[seeded_bug(GrantBug::ChangeOfRoleIgnored, self.set_user(..) => ())]
    fn put_role(&mut self, name: &str, role: Role, rows: &mut Vec<Row>) {
        rows.push(rows::role(&role));
        self.roles
            .insert_mut(name.to_owned(), Arc::new(RolePermissions::new(role)));
        for (holder, user) in self.holders(name) {
            self.set_user(&holder, user);
        }
        self.increment_revision(rows);
    }
}

/// Returns the bcrypt hash of a command. Plain passwords are never in the log; those that etcd before 3.5 wrote there
/// are rejected.
fn stored_password(no_password: bool, hashed: &str) -> Result<Bytes> {
    if no_password {
        return Ok(Bytes::new());
    }
    let hashed: String = hashed
        .chars()
        .filter(|char| !matches!(char, '\r' | '\n'))
        .collect();
    let hash = BASE64.decode(hashed).map_err(|_| Rejection::NoPasswordUser)?;
    Ok(hash.into())
}

/// Returns the user without a role; `None` if the user does not have it.
fn without_role(user: &User, role: &str) -> Option<User> {
    let held = user.roles.iter().position(|held| held == role)?;
    let mut user = user.clone();
    user.roles.remove(held);
    Some(user)
}
