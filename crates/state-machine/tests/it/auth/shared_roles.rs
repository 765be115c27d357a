//! Users that share roles, compared with a model that lists the keys of each role.

use model::pb::authpb::Permission;
use model::pb::etcdserverpb as pb;
use model::{KeyRange, LeaseId, LogIndex, Rejection, Request};
use state_machine::auth::{AuthStore, KeysCheck, LeaseKeys, Principal, Tokens};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use support::SplitMix64;

const USERS: [&str; 3] = ["ada", "bob", "eve"];
const ROLES: [&str; 3] = ["one", "three", "two"];
/// Ranges begin and end at these keys, so each of them stands for all keys up to the next.
const KEYS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];
const READ: i32 = 0;
const WRITE: i32 = 1;

fn apply(store: &mut AuthStore, request: Request) {
    // Revoking what was not granted is rejected, and changes the model as little.
    let _ = store.apply(&request, LogIndex(1), &mut Vec::new());
}

fn grant_role(user: &str, role: &str) -> Request {
    Request::AuthUserGrantRole(pb::AuthUserGrantRoleRequest {
        user: user.into(),
        role: role.into(),
    })
}

fn add_role(name: &str) -> Request {
    Request::AuthRoleAdd(pb::AuthRoleAddRequest { name: name.into() })
}

fn range(start: usize, end: usize) -> KeyRange {
    KeyRange::new(KEYS[start].into(), KEYS.get(end).copied().unwrap_or("\0").into())
}

fn new_store() -> AuthStore {
    let mut store = AuthStore::new(Arc::new(Tokens::open("", Duration::ZERO).unwrap()));
    for name in USERS.into_iter().chain(["root"]) {
        let user = pb::AuthUserAddRequest {
            name: name.into(),
            ..Default::default()
        };
        apply(&mut store, Request::AuthUserAdd(user));
    }
    ROLES.iter().for_each(|role| apply(&mut store, add_role(role)));
    apply(&mut store, grant_role("root", "root"));
    apply(&mut store, Request::AuthEnable(pb::AuthEnableRequest {}));
    store
}

/// A lease has the keys whose bits are set in its ID.
struct Leases;

fn attached(lease: i64) -> impl Iterator<Item = usize> {
    (0..KEYS.len()).filter(move |key| (lease >> key) & 1 == 1)
}

impl LeaseKeys for Leases {
    fn check(&self, lease: LeaseId, check: &KeysCheck<'_>) -> Result<(), Rejection> {
        check(&attached(lease.0).map(|key| KEYS[key].as_bytes().into()).collect())
    }
}

#[derive(Default)]
struct Model {
    /// Users and their roles.
    held: BTreeSet<(&'static str, &'static str)>,
    /// End and type of the permission of a role that has this start.
    permissions: BTreeMap<(&'static str, usize), (usize, i32)>,
}

impl Model {
    fn change(&mut self, store: &mut AuthStore, random: &mut SplitMix64) {
        let (user, role) = (random.pick(&USERS), random.pick(&ROLES));
        match random.below(12) {
            0 => {
                self.held.retain(|held| held.1 != role);
                self.permissions.retain(|(owner, _), _| *owner != role);
                let request = pb::AuthRoleDeleteRequest { role: role.into() };
                apply(store, Request::AuthRoleDelete(request));
                apply(store, add_role(role));
            }
            1 => {
                self.held.remove(&(user, role));
                let request = pb::AuthUserRevokeRoleRequest {
                    name: user.into(),
                    role: role.into(),
                };
                apply(store, Request::AuthUserRevokeRole(request));
            }
            2..5 => {
                self.held.insert((user, role));
                apply(store, grant_role(user, role));
            }
            _ => self.toggle_permission(store, role, random),
        }
    }

    fn toggle_permission(&mut self, store: &mut AuthStore, role: &'static str, random: &mut SplitMix64) {
        let start = random.below(KEYS.len() as u64) as usize;
        if let Some((end, _)) = self.permissions.remove(&(role, start)) {
            let request = pb::AuthRoleRevokePermissionRequest {
                role: role.into(),
                key: KEYS[start].into(),
                range_end: range(start, end).range_end(),
            };
            return apply(store, Request::AuthRoleRevokePermission(request));
        }
        let (end, perm_type) = (start + random.pick(&[1, 1, 2, 3]), random.below(3) as i32);
        self.permissions.insert((role, start), (end, perm_type));
        let request = pb::AuthRoleGrantPermissionRequest {
            name: role.into(),
            perm: Some(Permission {
                perm_type,
                key: KEYS[start].into(),
                range_end: range(start, end).range_end(),
            }),
        };
        apply(store, Request::AuthRoleGrantPermission(request));
    }

    fn allows(&self, user: &str, access: i32, key: usize) -> bool {
        self.permissions.iter().any(|((role, start), (end, kind))| {
            self.held.contains(&(user, role)) && (*start..*end).contains(&key) && *kind != 1 - access
        })
    }

    fn readable(&self, user: &str) -> Vec<usize> {
        (0..KEYS.len())
            .filter(|key| self.allows(user, READ, *key))
            .collect()
    }

    fn check(&self, store: &AuthStore, user: &str) {
        let auth = store.snapshot();
        let principal = Principal {
            user,
            revision: auth.revision(),
        };
        let readable = auth.readable(principal, &KeyRange::all()).unwrap_or_default();
        for lease in 1..1 << KEYS.len() {
            let may_renew = auth.authorize_keep_alive(principal, LeaseId(lease), &Leases);
            assert_eq!(
                may_renew.is_ok(),
                attached(lease).all(|key| self.allows(user, WRITE, key))
            );
        }
        for (access, parts) in [(READ, readable), (WRITE, auth.writable(user))] {
            let passes = |range: &KeyRange| match access {
                READ => auth.require_read(principal, range).is_ok(),
                _ => auth.require_write(principal, range).is_ok(),
            };
            for (start, key) in KEYS.into_iter().enumerate() {
                let is_allowed = self.allows(user, access, start);
                assert_eq!(passes(&KeyRange::Single(key.into())), is_allowed);
                let listed = parts.iter().filter(|part| part.contains(key.as_bytes()));
                assert_eq!(listed.count(), usize::from(is_allowed));
                // The shape of etcd's tree matters only if the end is before the start.
                assert_eq!(passes(&range(start, start)), is_allowed);
                for end in start + 1..=KEYS.len() {
                    let all = (start..end).all(|key| self.allows(user, access, key));
                    assert_eq!(passes(&range(start, end)), all, "{user}: {start}..{end}");
                }
            }
        }
    }
}

fn compare_with_model() {
    for seed in 0..20 {
        let (mut store, mut model, mut random) = (new_store(), Model::default(), SplitMix64(seed));
        for _ in 0..60 {
            let user = random.pick(&USERS);
            let before = (
                store.snapshot().permissions_version(user).unwrap(),
                model.readable(user),
            );
            assert!(store.snapshot().has_same_permissions(user, &before.0));
            model.change(&mut store, &mut random);
            let was_disabled = random.below(10) == 0;
            if was_disabled {
                apply(&mut store, Request::AuthDisable(pb::AuthDisableRequest {}));
                assert!(store.snapshot().permissions_version(user).is_none());
                apply(&mut store, Request::AuthEnable(pb::AuthEnableRequest {}));
            }
            if store.snapshot().has_same_permissions(user, &before.0) {
                assert!(!was_disabled && before.1 == model.readable(user));
            }
            USERS.iter().for_each(|user| model.check(&store, user));
        }
    }
}

#[test]
fn users_may_access_exactly_the_keys_of_their_roles() {
    compare_with_model();
}

/// Fault: each change for one tenant makes the streams of all others check their watchers.
#[test]
fn a_change_of_another_user_or_role_keeps_the_version_of_permissions() {
    let mut store = new_store();
    apply(&mut store, grant_role("ada", "one"));
    let version = store.snapshot().permissions_version("ada").unwrap();
    apply(&mut store, grant_role("bob", "two"));
    Model::default().toggle_permission(&mut store, "two", &mut SplitMix64(1));
    assert!(store.snapshot().has_same_permissions("ada", &version));
    assert!(!store.snapshot().has_same_permissions("eve", &version));
}

support::seeded_bugs::test_detection!(
    the_model_finds_each_seeded_bug,
    state_machine::auth::GrantBug,
    || { std::panic::catch_unwind(compare_with_model).is_err() }
);
