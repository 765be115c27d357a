//! Permission checks of whole requests, for every type of request.

use crate::auth::grants::Access;
use crate::auth::{AuthSnapshot, Principal};
use bytes::Bytes;
use lease::KeySet;
use model::pb::etcdserverpb::alarm_request::AlarmAction;
use model::pb::etcdserverpb::{self as pb, request_op};
use model::{KeyRange, LeaseId, Rejection, Request};

/// Keys attached to leases. A user needs write permission for all of them to revoke the lease or to attach more keys.
pub trait LeaseKeys {
    /// Returns the result of `check` for the keys of the lease. An unknown lease passes, as does one without keys.
    fn check(&self, lease: LeaseId, check: &KeysCheck<'_>) -> Result<(), Rejection>;
}

/// Decides about the keys of a lease.
pub type KeysCheck<'a> = dyn Fn(&KeySet) -> Result<(), Rejection> + 'a;

/// Implementation without attached keys, for requests without leases.
#[derive(Clone, Copy, Debug)]
pub struct NoLeases;

impl LeaseKeys for NoLeases {
    fn check(&self, _: LeaseId, _: &KeysCheck<'_>) -> Result<(), Rejection> {
        Ok(())
    }
}

impl AuthSnapshot {
    /// Checks the permissions of a command when it is applied, on every member. Covers exactly the executed request,
    /// with all nested transactions, both branches, previous values and leases. Commands that change something pass if
    /// and only if they pass in etcd.
    ///
    /// Commands that members propose themselves (compaction, alarms, checkpoints, cluster version, attributes, tokens)
    /// always pass. If clients can send them too, [`AuthSnapshot::admit`] has checked them before.
    pub fn authorize(
        &self,
        principal: Principal<'_>,
        request: &Request,
        leases: &dyn LeaseKeys,
    ) -> Result<(), Rejection> {
        if !self.enabled {
            return Ok(());
        }
        match request {
            Request::Range(range) => self.authorize_range(principal, range),
            Request::Put(put) => self.authorize_put(principal, put, leases),
            Request::DeleteRange(delete) => self.authorize_delete(principal, delete),
            Request::Txn(txn) => self.authorize_txn(principal, txn, leases),
            Request::LeaseRevoke(revoke) => {
                self.authorize_lease(principal, Access::Write, LeaseId(revoke.id), leases)
            }

            // A user may read the own roles and their permissions.
            Request::AuthUserGet(get) => match self.require_root(principal) {
                Err(Rejection::PermissionDenied) if principal.user == get.name => Ok(()),
                result => result,
            },
            Request::AuthRoleGet(get) => match self.require_root(principal) {
                Err(Rejection::PermissionDenied) if self.has_role(principal.user, &get.role) => Ok(()),
                result => result,
            },
            Request::AuthEnable(_)
            | Request::AuthDisable(_)
            | Request::AuthUserAdd(_)
            | Request::AuthUserDelete(_)
            | Request::AuthUserChangePassword(_)
            | Request::AuthUserGrantRole(_)
            | Request::AuthUserRevokeRole(_)
            | Request::AuthRoleAdd(_)
            | Request::AuthRoleDelete(_)
            | Request::AuthRoleGrantPermission(_)
            | Request::AuthRoleRevokePermission(_) => self.require_root_role(principal),

            Request::AuthUserList(_) | Request::AuthRoleList(_) => self.require_root(principal),

            // Needs no credentials: clients use these to get credentials or to learn that they need some.
            Request::Authenticate(_) | Request::AuthStatus(_) => Ok(()),

            Request::DowngradeVersionTest(_)
            | Request::Compaction(_)
            | Request::LeaseGrant(_)
            | Request::LeaseCheckpoint(_)
            | Request::Alarm(_)
            | Request::ClusterVersionSet(_)
            | Request::ClusterMemberAttrSet(_)
            | Request::DowngradeInfoSet(_) => Ok(()),
        }
    }

    /// Checks whether a client request may be proposed. Does not repeat the checks of [`AuthSnapshot::authorize`]: this
    /// member may lag behind, and must not reject permissions that were just granted. Rejects old credentials of
    /// administrators, such as a stolen JWT, because they are accepted later.
    pub fn admit(&self, principal: Principal<'_>, request: &Request) -> Result<(), Rejection> {
        match request {
            Request::Compaction(_) | Request::DowngradeInfoSet(_) => self.require_root(principal),
            Request::Alarm(alarm) if alarm.action() == AlarmAction::Get => self.require_user(principal),
            Request::Alarm(_) => self.require_root(principal),
            Request::LeaseGrant(_) | Request::LeaseRevoke(_) => self.require_user(principal),
            request if request.changes_permissions() => self.reject_old(principal),
            // Only members propose these.
            Request::LeaseCheckpoint(_)
            | Request::ClusterVersionSet(_)
            | Request::ClusterMemberAttrSet(_) => self.require_root(principal),
            _ => Ok(()),
        }
    }

    /// Like [`AuthSnapshot::authorize`], for a transaction that is executed without the log.
    pub fn authorize_txn(
        &self,
        principal: Principal<'_>,
        txn: &pb::TxnRequest,
        leases: &dyn LeaseKeys,
    ) -> Result<(), Rejection> {
        if !self.enabled {
            return Ok(());
        }
        for compare in &txn.compare {
            self.require_read(principal, &range(&compare.key, &compare.range_end))?;
        }
        // Check both branches: the error must not reveal the result of the comparisons.
        for op in txn.success.iter().chain(&txn.failure) {
            match &op.request {
                Some(request_op::Request::RequestRange(range)) => self.authorize_range(principal, range)?,
                Some(request_op::Request::RequestPut(put)) => self.authorize_put(principal, put, leases)?,
                Some(request_op::Request::RequestDeleteRange(delete)) => {
                    self.authorize_delete(principal, delete)?
                }
                Some(request_op::Request::RequestTxn(txn)) => self.authorize_txn(principal, txn, leases)?,
                None => {}
            }
        }
        Ok(())
    }

    /// Checks a keep-alive, which needs write permission for every key of the lease.
    pub fn authorize_keep_alive(
        &self,
        principal: Principal<'_>,
        lease: LeaseId,
        leases: &dyn LeaseKeys,
    ) -> Result<(), Rejection> {
        self.require_user(principal)?;
        self.authorize_lease(principal, Access::Write, lease, leases)
    }

    /// Checks a TimeToLive request with keys or the listing of a lease, which need read permission for every key of the
    /// lease.
    pub fn authorize_lease_keys(
        &self,
        principal: Principal<'_>,
        lease: LeaseId,
        leases: &dyn LeaseKeys,
    ) -> Result<(), Rejection> {
        self.require_user(principal)?;
        self.authorize_lease(principal, Access::Read, lease, leases)
    }

    /// Like [`AuthSnapshot::authorize`], for a range that is read without the log.
    pub(crate) fn authorize_range(
        &self,
        principal: Principal<'_>,
        request: &pb::RangeRequest,
    ) -> Result<(), Rejection> {
        self.require_read(principal, &range(&request.key, &request.range_end))
    }

    fn authorize_put(
        &self,
        principal: Principal<'_>,
        put: &pb::PutRequest,
        leases: &dyn LeaseKeys,
    ) -> Result<(), Rejection> {
        self.require_key(principal, Access::Write, &put.key)?;
        // The lease deletes this key when it ends, and without write permission for all its keys the user could neither
        // revoke it nor keep it alive.
        self.authorize_lease(principal, Access::Write, LeaseId(put.lease), leases)?;
        if put.prev_kv {
            self.require_key(principal, Access::Read, &put.key)?;
        }
        Ok(())
    }

    fn authorize_delete(
        &self,
        principal: Principal<'_>,
        delete: &pb::DeleteRangeRequest,
    ) -> Result<(), Rejection> {
        let range = range(&delete.key, &delete.range_end);
        self.require_write(principal, &range)?;
        if delete.prev_kv {
            self.require_read(principal, &range)?;
        }
        Ok(())
    }

    fn authorize_lease(
        &self,
        principal: Principal<'_>,
        access: Access,
        lease: LeaseId,
        leases: &dyn LeaseKeys,
    ) -> Result<(), Rejection> {
        if lease.0 == 0 || self.require_root_role(principal).is_ok() {
            return Ok(());
        }
        leases.check(lease, &|keys| {
            self.require(principal, access, |grants| grants.contains_all(keys))
        })
    }

    fn reject_old(&self, principal: Principal<'_>) -> Result<(), Rejection> {
        match self.enabled.then(|| self.require_current(principal)) {
            Some(Err(Rejection::AuthOldRevision)) => Err(Rejection::AuthOldRevision),
            _ => Ok(()),
        }
    }

    fn has_role(&self, user: &str, role: &str) -> bool {
        self.users
            .get(user)
            .is_some_and(|permissions| permissions.user.roles.iter().any(|granted| granted == role))
    }
}

fn range(key: &Bytes, range_end: &Bytes) -> KeyRange {
    KeyRange::new(key.clone(), range_end.clone())
}
