//! Reference model of users, roles and alarms: decides which commands of the log are rejected.

use super::kv_model::Lease;
use bytes::Bytes;
use model::pb::authpb::Permission;
use model::pb::authpb::permission::Type;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::alarm_request::AlarmAction;
use model::pb::etcdserverpb::request_op::Request as Op;
use model::{Rejection, Request};
use std::collections::{BTreeMap, BTreeSet};

/// Name of the user, and of the role, with all permissions.
const ROOT: &str = "root";

/// Identity of a caller.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AuthInfo<'a> {
    /// Name; empty for an anonymous caller.
    pub name: &'a str,
    /// Auth revision of the token; 0 for an anonymous caller.
    pub revision: u64,
}

/// Users and roles at one time.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct AuthModel {
    enabled: bool,
    /// Auth revision.
    pub revision: u64,
    users: BTreeMap<String, BTreeSet<String>>,
    roles: BTreeMap<String, Vec<Permission>>,
}

/// Active alarms, by type and member.
pub(super) type Alarms = BTreeSet<(i32, u64)>;

type Leases = BTreeMap<i64, Lease>;
type AuthResult = Result<(), Rejection>;

impl Default for AuthModel {
    fn default() -> AuthModel {
        AuthModel {
            enabled: false,
            revision: 1,
            users: BTreeMap::new(),
            roles: BTreeMap::new(),
        }
    }
}

impl AuthModel {
    pub(super) fn is_enabled(&self) -> bool {
        self.enabled
    }

    pub(super) fn has_user(&self, name: &str) -> bool {
        self.users.contains_key(name)
    }

    /// Checks whether a request is permitted.
    pub(crate) fn authorize(&self, caller: AuthInfo<'_>, request: &Request, leases: &Leases) -> AuthResult {
        if !self.enabled {
            return Ok(());
        }
        match request {
            Request::Range(range) => self.check_read(caller, &range.key, &range.range_end),
            Request::Put(put) => self.check_put(caller, put, leases),
            Request::DeleteRange(delete) => self.check_delete(caller, delete),
            Request::Txn(txn) => self.check_txn(caller, txn, leases),
            Request::LeaseRevoke(revoke) => self.check_lease(caller, revoke.id, leases),
            _ if request.changes_permissions() => self.check_root(caller),
            _ => Ok(()),
        }
    }

    /// Checks the role only. In the log, old credentials of administrators are valid, as in etcd.
    fn check_root(&self, caller: AuthInfo<'_>) -> AuthResult {
        if caller.name.is_empty() {
            return Err(Rejection::UserEmpty);
        }
        match self.users.get(caller.name) {
            None => Err(Rejection::UserNotFound),
            Some(roles) if roles.contains(ROOT) => Ok(()),
            Some(_) => Err(Rejection::PermissionDenied),
        }
    }

    fn check_current(&self, caller: AuthInfo<'_>) -> AuthResult {
        if caller.name.is_empty() || caller.revision == 0 {
            Err(Rejection::UserEmpty)
        } else if caller.revision < self.revision {
            Err(Rejection::AuthOldRevision)
        } else {
            Ok(())
        }
    }

    fn check_read(&self, caller: AuthInfo<'_>, key: &Bytes, end: &Bytes) -> AuthResult {
        self.check_access(caller, Type::Read, key, end)
    }

    fn check_access(&self, caller: AuthInfo<'_>, wanted: Type, key: &Bytes, end: &Bytes) -> AuthResult {
        self.check_current(caller)?;
        let roles = self.users.get(caller.name);
        match roles.is_some_and(|roles| roles.contains(ROOT) || self.covers(roles, wanted, key, end)) {
            true => Ok(()),
            false => Err(Rejection::PermissionDenied),
        }
    }

    /// Returns whether the combined permissions of these roles cover the whole range.
    fn covers(&self, roles: &BTreeSet<String>, wanted: Type, key: &Bytes, end: &Bytes) -> bool {
        let granted = roles.iter().filter_map(|name| self.roles.get(name)).flatten();
        let fits = |permission: &&Permission| {
            [wanted as i32, Type::Readwrite as i32].contains(&permission.perm_type)
        };
        let granted: Vec<_> = granted
            .filter(fits)
            .map(|permission| bounds(&permission.key, &permission.range_end))
            .collect();
        let (mut at, end) = bounds(key, end);
        loop {
            let holds = |(low, high): &&(Vec<u8>, Option<Vec<u8>>)| {
                *low <= at && high.as_ref().is_none_or(|high| *high > at)
            };
            let Some((_, high)) = granted.iter().find(holds) else {
                return false;
            };
            match (high, &end) {
                (None, _) => return true,
                (Some(high), Some(end)) if high >= end || at >= *end => return true,
                (Some(high), _) => at = high.clone(),
            }
        }
    }

    fn check_put(&self, caller: AuthInfo<'_>, put: &pb::PutRequest, leases: &Leases) -> AuthResult {
        self.check_access(caller, Type::Write, &put.key, &Bytes::new())?;
        self.check_lease(caller, put.lease, leases)?;
        match put.prev_kv {
            true => self.check_read(caller, &put.key, &Bytes::new()),
            false => Ok(()),
        }
    }

    fn check_delete(&self, caller: AuthInfo<'_>, delete: &pb::DeleteRangeRequest) -> AuthResult {
        self.check_access(caller, Type::Write, &delete.key, &delete.range_end)?;
        match delete.prev_kv {
            true => self.check_read(caller, &delete.key, &delete.range_end),
            false => Ok(()),
        }
    }

    /// Checks both branches, whichever would be taken.
    fn check_txn(&self, caller: AuthInfo<'_>, txn: &pb::TxnRequest, leases: &Leases) -> AuthResult {
        for compare in &txn.compare {
            self.check_read(caller, &compare.key, &compare.range_end)?;
        }
        for op in txn.success.iter().chain(&txn.failure) {
            match &op.request {
                Some(Op::RequestRange(range)) => self.check_read(caller, &range.key, &range.range_end)?,
                Some(Op::RequestPut(put)) => self.check_put(caller, put, leases)?,
                Some(Op::RequestDeleteRange(delete)) => self.check_delete(caller, delete)?,
                Some(Op::RequestTxn(nested)) => self.check_txn(caller, nested, leases)?,
                None => {}
            }
        }
        Ok(())
    }

    /// Checks the write permission on all keys of a lease.
    fn check_lease(&self, caller: AuthInfo<'_>, id: i64, leases: &Leases) -> AuthResult {
        if id == 0 || self.check_root(caller).is_ok() {
            return Ok(());
        }
        let keys = leases.get(&id).map(|lease| &lease.keys);
        for key in keys.into_iter().flatten() {
            self.check_access(caller, Type::Write, key, &Bytes::new())?;
        }
        Ok(())
    }

    /// Applies a change to users and roles. A rejected change has no effect.
    pub(crate) fn change(&mut self, request: &Request) -> AuthResult {
        match request {
            Request::AuthEnable(_) if !self.enabled => {
                let roles = self.users.get(ROOT).ok_or(Rejection::RootUserNotExist)?;
                if !roles.contains(ROOT) {
                    return Err(Rejection::RootRoleNotGranted);
                }
                self.enabled = true;
                // The one change that does not increment the auth revision.
                return Ok(());
            }
            Request::AuthDisable(_) if self.enabled => self.enabled = false,
            Request::AuthUserAdd(add) => {
                if self.users.contains_key(&add.name) {
                    return Err(Rejection::UserExists);
                }
                self.users.insert(add.name.clone(), BTreeSet::new());
            }
            Request::AuthUserDelete(delete) => {
                if self.enabled && delete.name == ROOT {
                    return Err(Rejection::InvalidAuthManagement);
                }
                self.users.remove(&delete.name).ok_or(Rejection::UserNotFound)?;
            }
            Request::AuthUserGrantRole(grant) => {
                let roles = self.users.get_mut(&grant.user).ok_or(Rejection::UserNotFound)?;
                if grant.role != ROOT && !self.roles.contains_key(&grant.role) {
                    return Err(Rejection::RoleNotFound);
                }
                if !roles.insert(grant.role.clone()) {
                    return Ok(());
                }
            }
            Request::AuthUserRevokeRole(revoke) => {
                if self.enabled && revoke.name == ROOT && revoke.role == ROOT {
                    return Err(Rejection::InvalidAuthManagement);
                }
                let roles = self.users.get_mut(&revoke.name).ok_or(Rejection::UserNotFound)?;
                if !roles.remove(&revoke.role) {
                    return Err(Rejection::RoleNotGranted);
                }
            }
            Request::AuthRoleAdd(add) => {
                if self.roles.contains_key(&add.name) {
                    return Err(Rejection::RoleExists);
                }
                self.roles.insert(add.name.clone(), Vec::new());
            }
            Request::AuthRoleDelete(delete) => {
                self.roles.remove(&delete.role).ok_or(Rejection::RoleNotFound)?;
                for roles in self.users.values_mut() {
                    roles.remove(&delete.role);
                }
            }
            Request::AuthRoleGrantPermission(grant) => {
                let held = self.roles.get_mut(&grant.name).ok_or(Rejection::RoleNotFound)?;
                let given = grant.perm.clone().ok_or(Rejection::PermissionNotGiven)?;
                // As in etcd, only the first permission with this key can be replaced.
                let first = held.partition_point(|held| held.key < given.key);
                match held.get_mut(first) {
                    Some(held) if held.key == given.key && held.range_end == given.range_end => {
                        held.perm_type = given.perm_type;
                    }
                    _ => held.insert(held.partition_point(|held| held.key <= given.key), given),
                }
            }
            Request::AuthRoleRevokePermission(revoke) => {
                let held = self.roles.get_mut(&revoke.role).ok_or(Rejection::RoleNotFound)?;
                let before = held.len();
                held.retain(|held| held.key != revoke.key || held.range_end != revoke.range_end);
                if held.len() == before {
                    return Err(Rejection::PermissionNotGranted);
                }
            }
            _ => return Ok(()),
        }
        self.revision += 1;
        Ok(())
    }

    /// Returns the permissions of a role.
    pub(crate) fn role(&self, name: &str) -> &[Permission] {
        self.roles.get(name).map_or(&[], |held| held)
    }
}

/// Activates or deactivates an alarm.
pub(super) fn alarm(alarms: &mut Alarms, request: &pb::AlarmRequest) {
    let alarm = (request.alarm, request.member_id);
    if request.action == AlarmAction::Activate as i32 {
        alarms.insert(alarm);
    } else if request.action == AlarmAction::Deactivate as i32 {
        alarms.remove(&alarm);
    }
}

/// Returns whether a request is rejected while a NOSPACE alarm is active.
pub(super) fn needs_space(request: &Request) -> bool {
    fn writes(txn: &pb::TxnRequest) -> bool {
        let mut ops = txn.success.iter().chain(&txn.failure);
        ops.any(|op| match &op.request {
            Some(Op::RequestPut(_)) => true,
            Some(Op::RequestTxn(nested)) => writes(nested),
            _ => false,
        })
    }
    match request {
        Request::Put(_) | Request::LeaseGrant(_) => true,
        Request::Txn(request) => writes(request),
        _ => false,
    }
}

/// Converts a range to an inclusive start and an exclusive end. `None` is the end of the key space.
fn bounds(key: &Bytes, end: &Bytes) -> (Vec<u8>, Option<Vec<u8>>) {
    let end = match &end[..] {
        [] => Some([&key[..], b"\0"].concat()),
        b"\0" => None,
        end => Some(end.to_vec()),
    };
    (key.to_vec(), end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_that_touch_cover_a_range_together() {
        let permission = |key: &'static str, end: &'static str| Permission {
            perm_type: Type::Readwrite as i32,
            key: key.into(),
            range_end: end.into(),
        };
        let roles = BTreeMap::from([
            ("r".to_owned(), vec![permission("b", "d"), permission("k", "")]),
            ("s".to_owned(), vec![permission("d", "f"), permission("x", "\0")]),
        ]);
        let auth = AuthModel {
            enabled: true,
            users: BTreeMap::from([("u".to_owned(), BTreeSet::from(["r".to_owned(), "s".to_owned()]))]),
            roles,
            ..AuthModel::default()
        };
        let caller = AuthInfo {
            name: "u",
            revision: 1,
        };
        let read = |key: &'static str, end: &'static str| auth.check_read(caller, &key.into(), &end.into());
        for (key, end) in [
            ("b", "f"),
            ("c", ""),
            ("e", "f"),
            ("k", ""),
            ("y", "\0"),
            ("e", "b"),
        ] {
            assert_eq!(read(key, end), Ok(()), "{key} {end}");
        }
        for (key, end) in [
            ("a", ""),
            ("b", "g"),
            ("f", ""),
            ("k", "l"),
            ("b", "\0"),
            ("g", "b"),
        ] {
            assert_eq!(read(key, end), Err(Rejection::PermissionDenied), "{key} {end}");
        }
        let old = AuthInfo {
            name: "u",
            revision: 0,
        };
        assert_eq!(
            auth.check_read(old, &"b".into(), &Bytes::new()),
            Err(Rejection::UserEmpty)
        );
    }
}
