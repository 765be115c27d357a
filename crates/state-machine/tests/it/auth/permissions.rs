//! Permissions that each part of a request needs. For each of them, a user with all others is rejected.

use bytes::Bytes;
use model::pb::authpb::{Permission, permission::Type};
use model::pb::etcdserverpb as pb;
use model::{KeyRange, LeaseId, LogIndex, Rejection, Request};
use pb::{request_op, request_op::Request as Op};
use state_machine::auth::{AuthSnapshot, AuthStore, KeysCheck, LeaseKeys, NoLeases, Principal, Tokens};
use std::sync::Arc;
use std::time::Duration;

/// Lease 1, with the attached key `leased`.
struct OneLease;

impl LeaseKeys for OneLease {
    fn check(&self, lease: LeaseId, check: &KeysCheck<'_>) -> Result<(), Rejection> {
        match lease {
            LeaseId(1) => check(&[b"leased"[..].into()].into()),
            _ => Ok(()),
        }
    }
}

fn apply(store: &mut AuthStore, request: Request) {
    let result = store.apply(&request, LogIndex(1), &mut Vec::new());
    assert!(matches!(result, Some(Ok(_))), "{request:?}: {result:?}");
}

/// Granted permission: type, key, range end.
type Grant = (Type, &'static str, &'static str);

fn grant_role(store: &mut AuthStore, user: &str, role: &str) {
    let grant = pb::AuthUserGrantRoleRequest {
        user: user.into(),
        role: role.into(),
    };
    apply(store, Request::AuthUserGrantRole(grant));
}

/// Returns a state with authentication enabled. `ada` has the given permissions, `root` has all.
fn snapshot(granted: &[Grant]) -> Arc<AuthSnapshot> {
    let tokens = Tokens::open("", Duration::ZERO).unwrap();
    let mut store = AuthStore::new(Arc::new(tokens));
    for name in ["root", "ada"] {
        apply(
            &mut store,
            Request::AuthUserAdd(pb::AuthUserAddRequest {
                name: name.into(),
                ..Default::default()
            }),
        );
    }
    grant_role(&mut store, "root", "root");
    for (i, (kind, key, range_end)) in granted.iter().enumerate() {
        // Use one role per permission: within a role, a second permission for the same range would replace the first.
        let role = format!("r{i}");
        let name = role.clone();
        apply(&mut store, Request::AuthRoleAdd(pb::AuthRoleAddRequest { name }));
        grant_role(&mut store, "ada", &role);
        let perm = Permission {
            perm_type: (*kind).into(),
            key: Bytes::from_static(key.as_bytes()),
            range_end: Bytes::from_static(range_end.as_bytes()),
        };
        let grant = pb::AuthRoleGrantPermissionRequest {
            name: role,
            perm: Some(perm),
        };
        apply(&mut store, Request::AuthRoleGrantPermission(grant));
    }
    apply(&mut store, Request::AuthEnable(pb::AuthEnableRequest {}));
    store.snapshot().clone()
}

fn ada(snapshot: &AuthSnapshot) -> Principal<'static> {
    Principal {
        user: "ada",
        revision: snapshot.revision(),
    }
}

fn root(snapshot: &AuthSnapshot) -> Principal<'static> {
    Principal {
        user: "root",
        ..ada(snapshot)
    }
}

fn range(key: &'static str, end: &'static str) -> pb::RangeRequest {
    pb::RangeRequest {
        key: key.into(),
        range_end: end.into(),
        ..Default::default()
    }
}

fn put(key: &'static str) -> pb::PutRequest {
    pb::PutRequest {
        key: key.into(),
        ..Default::default()
    }
}

fn delete(key: &'static str, end: &'static str) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest {
        key: key.into(),
        range_end: end.into(),
        ..Default::default()
    }
}

fn op(request: Op) -> pb::RequestOp {
    pb::RequestOp {
        request: Some(request),
    }
}

fn compare(key: &'static str, end: &'static str) -> pb::TxnRequest {
    pb::TxnRequest {
        compare: vec![pb::Compare {
            key: key.into(),
            range_end: end.into(),
            ..Default::default()
        }],
        ..Default::default()
    }
}

fn success(op: pb::RequestOp) -> pb::TxnRequest {
    pb::TxnRequest {
        success: vec![op],
        ..Default::default()
    }
}

fn failure(op: pb::RequestOp) -> pb::TxnRequest {
    pb::TxnRequest {
        failure: vec![op],
        ..Default::default()
    }
}

/// Returns operations, each with the minimum permissions that it needs.
fn operations() -> Vec<(Op, Vec<Grant>)> {
    use Type::{Read, Write};
    let with = |change: fn(&mut pb::PutRequest)| {
        let mut put = put("k");
        change(&mut put);
        Op::RequestPut(put)
    };
    vec![
        (Op::RequestRange(range("k", "")), vec![(Read, "k", "")]),
        (
            Op::RequestRange(range("k", "m")),
            vec![(Read, "k", "l"), (Read, "l", "m")],
        ),
        (Op::RequestRange(range("k", "\0")), vec![(Read, "k", "\0")]),
        (with(|_| ()), vec![(Write, "k", "")]),
        (
            with(|put| put.prev_kv = true),
            vec![(Write, "k", ""), (Read, "k", "")],
        ),
        (
            with(|put| put.lease = 1),
            vec![(Write, "k", ""), (Write, "leased", "")],
        ),
        (with(|put| put.lease = 2), vec![(Write, "k", "")]),
        (with(|put| put.ignore_value = true), vec![(Write, "k", "")]),
        (with(|put| put.ignore_lease = true), vec![(Write, "k", "")]),
        (Op::RequestDeleteRange(delete("k", "")), vec![(Write, "k", "")]),
        (Op::RequestDeleteRange(delete("k", "m")), vec![(Write, "k", "m")]),
        (
            Op::RequestDeleteRange(delete("k", "\0")),
            vec![(Write, "k", "\0")],
        ),
        (
            Op::RequestDeleteRange(pb::DeleteRangeRequest {
                prev_kv: true,
                ..delete("k", "m")
            }),
            vec![(Write, "k", "m"), (Read, "k", "m")],
        ),
        (Op::RequestTxn(compare("k", "")), vec![(Read, "k", "")]),
        (Op::RequestTxn(compare("k", "m")), vec![(Read, "k", "m")]),
    ]
}

/// Returns requests with the operation: alone if possible, and in transactions of all depths and branches.
fn everywhere(operation: &Op) -> Vec<Request> {
    let mut requests = vec![match operation.clone() {
        Op::RequestRange(range) => Request::Range(range),
        Op::RequestPut(put) => Request::Put(put),
        Op::RequestDeleteRange(delete) => Request::DeleteRange(delete),
        Op::RequestTxn(txn) => Request::Txn(txn),
    }];
    for depth in 1..=10 {
        for branches in [[true, true], [false, false], [true, false], [false, true]] {
            let mut nested = op(operation.clone());
            for level in 0..depth {
                let txn = if branches[level % 2] {
                    success(nested)
                } else {
                    failure(nested)
                };
                nested = op(Op::RequestTxn(txn));
            }
            if let Some(request_op::Request::RequestTxn(txn)) = nested.request {
                requests.push(Request::Txn(txn));
            }
        }
    }
    requests
}

#[test]
fn each_part_of_a_request_needs_its_permission_at_every_depth() {
    for (operation, needed) in operations() {
        for request in everywhere(&operation) {
            let enough = snapshot(&needed);
            assert_eq!(
                enough.authorize(ada(&enough), &request, &OneLease),
                Ok(()),
                "{request:?}"
            );
            assert_eq!(enough.authorize(root(&enough), &request, &OneLease), Ok(()));
            assert_eq!(
                enough.authorize(Principal::default(), &request, &OneLease),
                Err(Rejection::UserEmpty)
            );
        }
        for missing in 0..needed.len() {
            let mut granted = needed.clone();
            let (kind, key, end) = granted.remove(missing);
            // The other type of access to the same keys is not sufficient.
            let other = if kind == Type::Read {
                Type::Write
            } else {
                Type::Read
            };
            granted.push((other, key, end));
            // Neither is access to the adjacent keys.
            granted.extend([(Type::Readwrite, "A", "k"), (Type::Readwrite, "z", "")]);
            let short = snapshot(&granted);
            for request in everywhere(&operation) {
                assert_eq!(
                    short.authorize(ada(&short), &request, &OneLease),
                    Err(Rejection::PermissionDenied),
                    "without {kind:?} {key} {end}: {request:?}"
                );
            }
        }
    }
}

#[test]
fn a_lease_needs_write_permission_on_all_its_keys() {
    let with = snapshot(&[(Type::Readwrite, "leased", "")]);
    let without = snapshot(&[(Type::Read, "leased", "")]);
    let revoke = |id| Request::LeaseRevoke(pb::LeaseRevokeRequest { id });
    let denied = Err(Rejection::PermissionDenied);
    for (snapshot, lease, written, read) in [
        (&with, 1, Ok(()), Ok(())),
        (&without, 1, denied, Ok(())),
        (&without, 2, Ok(()), Ok(())),
    ] {
        let principal = ada(snapshot);
        assert_eq!(snapshot.authorize(principal, &revoke(lease), &OneLease), written);
        assert_eq!(
            snapshot.authorize_keep_alive(principal, LeaseId(lease), &OneLease),
            written
        );
        assert_eq!(
            snapshot.authorize_lease_keys(principal, LeaseId(lease), &OneLease),
            read
        );
        assert_eq!(
            snapshot.authorize_keep_alive(root(snapshot), LeaseId(lease), &OneLease),
            Ok(())
        );
    }
    let nothing = snapshot(&[]);
    assert_eq!(
        nothing.authorize_lease_keys(ada(&nothing), LeaseId(1), &OneLease),
        denied
    );
    assert_eq!(
        nothing.authorize_keep_alive(Principal::default(), LeaseId(2), &OneLease),
        Err(Rejection::UserEmpty)
    );
}

#[test]
fn requests_that_members_also_propose_are_checked_only_before_the_proposal() {
    let snapshot = snapshot(&[]);
    let alarm = |action: pb::alarm_request::AlarmAction| {
        Request::Alarm(pb::AlarmRequest {
            action: action.into(),
            ..Default::default()
        })
    };
    use pb::alarm_request::AlarmAction::{Activate, Deactivate, Get};
    let (anonymous, denied) = (Err(Rejection::UserEmpty), Err(Rejection::PermissionDenied));
    for (request, by_anonymous, by_ada) in [
        (Request::Compaction(Default::default()), anonymous, denied),
        (Request::LeaseGrant(Default::default()), anonymous, Ok(())),
        (Request::LeaseRevoke(Default::default()), anonymous, Ok(())),
        (alarm(Get), anonymous, Ok(())),
        (alarm(Activate), anonymous, denied),
        (alarm(Deactivate), anonymous, denied),
        (Request::LeaseCheckpoint(Default::default()), anonymous, denied),
        (Request::ClusterVersionSet(Default::default()), anonymous, denied),
        (
            Request::ClusterMemberAttrSet(Default::default()),
            anonymous,
            denied,
        ),
        (Request::DowngradeInfoSet(Default::default()), anonymous, denied),
        (Request::Authenticate(Default::default()), Ok(()), Ok(())),
        (Request::AuthStatus(Default::default()), Ok(()), Ok(())),
        (Request::Put(put("k")), Ok(()), Ok(())),
    ] {
        assert_eq!(
            snapshot.admit(Principal::default(), &request),
            by_anonymous,
            "{request:?}"
        );
        assert_eq!(snapshot.admit(ada(&snapshot), &request), by_ada, "{request:?}");
        assert_eq!(snapshot.admit(root(&snapshot), &request), Ok(()), "{request:?}");
        if !matches!(request, Request::Put(_)) {
            assert_eq!(
                snapshot.authorize(Principal::default(), &request, &NoLeases),
                Ok(()),
                "{request:?}"
            );
        }
    }
}

#[test]
fn credentials_must_be_present_and_current() {
    let snapshot = snapshot(&[(Type::Readwrite, "k", "")]);
    let key = KeyRange::Single("k".into());
    let of = |user, revision| Principal { user, revision };
    let now = snapshot.revision();
    for (principal, read, user, root) in [
        (of("ada", now), Ok(()), Ok(()), Err(Rejection::PermissionDenied)),
        (
            of("ada", now + 1),
            Ok(()),
            Ok(()),
            Err(Rejection::PermissionDenied),
        ),
        (
            of("ada", now - 1),
            Err(Rejection::AuthOldRevision),
            Err(Rejection::AuthOldRevision),
            Err(Rejection::AuthOldRevision),
        ),
        (
            of("ada", 0),
            Err(Rejection::UserEmpty),
            Err(Rejection::UserEmpty),
            Err(Rejection::UserEmpty),
        ),
        (
            of("root", now - 1),
            Err(Rejection::AuthOldRevision),
            Err(Rejection::AuthOldRevision),
            Err(Rejection::AuthOldRevision),
        ),
        (
            of("", 0),
            Err(Rejection::UserEmpty),
            Err(Rejection::UserEmpty),
            Err(Rejection::UserEmpty),
        ),
        (of("root", now), Ok(()), Ok(()), Ok(())),
        (
            of("eve", now),
            Err(Rejection::PermissionDenied),
            Err(Rejection::PermissionDenied),
            Err(Rejection::UserNotFound),
        ),
    ] {
        assert_eq!(snapshot.require_read(principal, &key), read, "{principal:?}");
        assert_eq!(snapshot.require_write(principal, &key), read, "{principal:?}");
        assert_eq!(snapshot.require_user(principal), user, "{principal:?}");
        assert_eq!(snapshot.require_root(principal), root, "{principal:?}");
    }
}

/// For example with a stolen JWT, after the password was changed.
#[test]
fn old_credentials_of_root_cannot_manage_users() {
    let snapshot = snapshot(&[]);
    let stolen = Principal {
        revision: snapshot.revision() - 1,
        ..root(&snapshot)
    };
    let too_old = Err(Rejection::AuthOldRevision);
    let changes = [
        Request::AuthDisable(Default::default()),
        Request::AuthUserAdd(Default::default()),
        Request::LeaseRevoke(pb::LeaseRevokeRequest { id: 1 }),
    ];
    for request in changes {
        assert_eq!(snapshot.admit(stolen, &request), too_old, "{request:?}");
        // Users or roles may change between the proposal and its execution, which etcd ignores.
        assert_eq!(
            snapshot.authorize(stolen, &request, &OneLease),
            Ok(()),
            "{request:?}"
        );
    }
    let reads = [
        Request::AuthUserGet(pb::AuthUserGetRequest { name: "root".into() }),
        Request::AuthRoleGet(pb::AuthRoleGetRequest { role: "root".into() }),
    ];
    for request in reads {
        assert_eq!(
            snapshot.authorize(stolen, &request, &OneLease),
            too_old,
            "{request:?}"
        );
    }
}

#[test]
fn unknown_users_take_as_long_as_known_ones() {
    let tokens = Tokens::open("", Duration::ZERO).unwrap();
    let mut store = AuthStore::new(Arc::new(tokens));
    let names = ["ada", "bob", "root"];
    for (name, cost) in names.into_iter().zip([4, 5, 6]) {
        let user = pb::AuthUserAddRequest {
            name: name.into(),
            hashed_password: state_machine::auth::password::hash(name, cost).unwrap(),
            ..Default::default()
        };
        apply(&mut store, Request::AuthUserAdd(user));
    }
    for (unknown, cost) in [("aaron", "04"), ("adam", "05"), ("eve", "06"), ("zoe", "04")] {
        let hash = store.snapshot().dummy_hash(unknown);
        assert!(
            hash.starts_with(format!("$2b${cost}$").as_bytes()),
            "{unknown}: {hash:?}"
        );
    }
}

#[test]
fn without_authentication_everything_is_allowed() {
    let snapshot = AuthSnapshot::default();
    let anonymous = Principal::default();
    assert_eq!(snapshot.require_root(anonymous), Ok(()));
    assert_eq!(snapshot.require_user(anonymous), Ok(()));
    assert_eq!(snapshot.require_write(anonymous, &KeyRange::all()), Ok(()));
    assert_eq!(
        snapshot.authorize(anonymous, &Request::AuthDisable(Default::default()), &OneLease),
        Ok(())
    );
    assert_eq!(snapshot.credentials("root"), Err(Rejection::AuthNotEnabled));
}

#[test]
fn invalid_rows_are_rejected() {
    let load = |key: &'static [u8], value: &'static [u8]| {
        let tokens = Tokens::open("", Duration::ZERO).unwrap();
        let row = (Bytes::from_static(key), Bytes::from_static(value));
        AuthStore::load([row], Arc::new(tokens))
    };
    assert!(load(b"enabled", b"\x01").is_ok());
    for (key, value) in [
        (&b"enabled"[..], &b"\x02"[..]),
        (b"revision", b"\x01"),
        (b"user/ada", b"\x0a\x03bob"),
        (b"user/ada", b"\xff"),
        (b"user/\xff", b"\x0a\x01\xff"),
        (b"role/r", b""),
        (b"other", b""),
    ] {
        assert!(load(key, value).is_err(), "{}", key.escape_ascii());
    }
}
