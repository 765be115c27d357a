//! Requests for users, roles and permissions.

use super::rng::SeededRng;
use crate::differential::step::Step;
use model::pb::authpb::{Permission, UserAddOptions};
use model::pb::etcdserverpb::*;

const USERS: &[&str] = &["root", "alice", "bob", "carol"];
/// The only user who may lack a password. Quorate refuses to change such a password, whereas etcd drops the new one.
const MAY_LACK_PASSWORD: &str = "carol";
const ROLES: &[&str] = &["root", "readers", "writers", "owners"];

/// Returns the user who sends the next request. `nobody` does not exist, and so has no valid token.
pub(super) fn sender(rng: &mut SeededRng) -> String {
    let users = &["root", "root", "alice", "alice", "bob", "carol", "nobody"];
    (rng.pick(users)).to_owned()
}

fn user(rng: &mut SeededRng) -> String {
    match rng.below(40) {
        0 => String::new(),
        _ => (rng.pick(USERS)).to_owned(),
    }
}

fn role(rng: &mut SeededRng) -> String {
    match rng.below(40) {
        0 => String::new(),
        _ => (rng.pick(ROLES)).to_owned(),
    }
}

fn password(of: &str) -> String {
    format!("{of}'s password")
}

pub(super) fn login(name: &str) -> Step {
    let request = AuthenticateRequest {
        name: name.to_owned(),
        password: password(name),
    };
    Step::new("Auth/Authenticate", &request)
}

fn add_user(name: &str) -> Step {
    let request = AuthUserAddRequest {
        name: name.to_owned(),
        password: password(name),
        ..AuthUserAddRequest::default()
    };
    Step::new("Auth/UserAdd", &request)
}

fn grant_role(user: &str, role: &str) -> Step {
    let request = AuthUserGrantRoleRequest {
        user: user.to_owned(),
        role: role.to_owned(),
    };
    Step::new("Auth/UserGrantRole", &request)
}

/// Creates all users and roles with some permissions, enables authentication and logs in.
pub(super) fn prologue(rng: &mut SeededRng) -> Vec<Step> {
    let mut steps = vec![Step::new(
        "Auth/RoleAdd",
        &AuthRoleAddRequest { name: "root".into() },
    )];
    for name in USERS {
        steps.push(add_user(name));
    }
    steps.push(grant_role("root", "root"));
    for role in &ROLES[1..] {
        let name = (*role).to_owned();
        steps.push(Step::new("Auth/RoleAdd", &AuthRoleAddRequest { name }));
        for _ in 0..rng.below(4) {
            steps.extend(grant_permission(rng, role));
        }
        let user = rng.pick(USERS);
        steps.push(grant_role(user, role));
    }
    steps.push(Step::new("Auth/AuthEnable", &AuthEnableRequest {}));
    steps.extend(USERS.iter().map(|name| login(name)));
    steps
}

/// Replaces the permission for a range. Revokes it first, because etcd does not reduce every permission by a grant.
fn grant_permission(rng: &mut SeededRng, role: &str) -> [Step; 2] {
    let (key, range_end) = rng.range();
    let revocation = AuthRoleRevokePermissionRequest {
        role: role.to_owned(),
        key: key.clone(),
        range_end: range_end.clone(),
    };
    let perm = Permission {
        perm_type: rng.variant(3),
        key,
        range_end,
    };
    let request = AuthRoleGrantPermissionRequest {
        name: role.to_owned(),
        perm: (!rng.one_in(40)).then_some(perm),
    };
    [
        Step::new("Auth/RoleRevokePermission", &revocation),
        Step::new("Auth/RoleGrantPermission", &request),
    ]
}

pub(super) fn any(rng: &mut SeededRng) -> Vec<Step> {
    let step = match rng.below(36) {
        0 => Step::new("Auth/AuthEnable", &AuthEnableRequest {}),
        1 if rng.one_in(4) => Step::new("Auth/AuthDisable", &AuthDisableRequest {}),
        1..=2 => Step::new("Auth/AuthStatus", &AuthStatusRequest {}),
        3..=4 => {
            let name = user(rng);
            let password = if rng.one_in(3) {
                "wrong".to_owned()
            } else {
                password(&name)
            };
            Step::new("Auth/Authenticate", &AuthenticateRequest { name, password })
        }
        5..=8 => login(rng.pick(USERS)),
        9 => add_user(&user(rng)),
        10 => unusual_user(rng),
        11 => Step::new("Auth/UserDelete", &AuthUserDeleteRequest { name: user(rng) }),
        12 => change_password(rng),
        13..=15 => grant_role(&user(rng), &role(rng)),
        16 => {
            let (name, role) = (user(rng), role(rng));
            Step::new("Auth/UserRevokeRole", &AuthUserRevokeRoleRequest { name, role })
        }
        17..=18 => Step::new("Auth/UserGet", &AuthUserGetRequest { name: user(rng) }),
        19 => Step::new("Auth/UserList", &AuthUserListRequest {}),
        20 => Step::new("Auth/RoleAdd", &AuthRoleAddRequest { name: role(rng) }),
        21 => Step::new("Auth/RoleDelete", &AuthRoleDeleteRequest { role: role(rng) }),
        22..=24 => Step::new("Auth/RoleGet", &AuthRoleGetRequest { role: role(rng) }),
        25 => Step::new("Auth/RoleList", &AuthRoleListRequest {}),
        26..=28 => {
            let (role, (key, range_end)) = (role(rng), rng.range());
            let request = AuthRoleRevokePermissionRequest { role, key, range_end };
            Step::new("Auth/RoleRevokePermission", &request)
        }
        _ => {
            let role = role(rng);
            return as_root_or_sender(grant_permission(rng, &role).into(), rng);
        }
    };
    as_root_or_sender(vec![step], rng)
}

/// Lets root send half of the requests, because root has all permissions.
fn as_root_or_sender(mut steps: Vec<Step>, rng: &mut SeededRng) -> Vec<Step> {
    if rng.one_in(2) {
        for step in &mut steps {
            step.user = Some("root".to_owned());
        }
    }
    steps
}

/// Returns a user with an unusual combination of password, invalid hash and options.
fn unusual_user(rng: &mut SeededRng) -> Step {
    let name = user(rng);
    let no_password = rng.one_in(2) && name == MAY_LACK_PASSWORD;
    let has_options = rng.one_in(2);
    let request = AuthUserAddRequest {
        // Quorate refuses an empty password that would work.
        password: if rng.one_in(2) || !(has_options && no_password) {
            password(&name)
        } else {
            String::new()
        },
        hashed_password: if rng.one_in(4) {
            "no hash".to_owned()
        } else {
            String::new()
        },
        options: has_options.then_some(UserAddOptions { no_password }),
        name,
    };
    Step::new("Auth/UserAdd", &request)
}

fn change_password(rng: &mut SeededRng) -> Step {
    let name = user(rng).replace(MAY_LACK_PASSWORD, "bob");
    let (is_empty, has_hash) = (rng.one_in(8), rng.one_in(8));
    let request = AuthUserChangePasswordRequest {
        // Quorate refuses a request that has neither.
        password: if is_empty && has_hash {
            String::new()
        } else {
            password(&name)
        },
        hashed_password: if has_hash {
            "no hash".to_owned()
        } else {
            String::new()
        },
        name,
    };
    Step::new("Auth/UserChangePassword", &request)
}
