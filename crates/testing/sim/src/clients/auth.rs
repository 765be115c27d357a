//! Client that manages users and roles, and keeps changing them.

use super::client::Client;
use super::shared::Outcome;
use crate::call::Call;
use crate::config::SimConfig;
use bytes::Bytes;
use model::Request;
use model::pb::authpb::permission::Type;
use model::pb::authpb::{Permission, UserAddOptions};
use model::pb::etcdserverpb as pb;

/// Number of users besides root.
pub(super) const USERS: u64 = 3;
/// Number of roles besides root.
const ROLES: u64 = 3;

/// Creates users and roles, then changes them until all faults have ended.
pub(super) async fn run(mut client: Client, config: SimConfig) {
    let mut setting_up = vec![add_user("root"), grant_role("root", "root")];
    for number in 0..ROLES {
        setting_up.push(add_role(&format!("r{number}")));
        setting_up.push(grant(&mut client, &config, &format!("r{number}")));
    }
    for number in 0..USERS {
        setting_up.push(add_user(&format!("u{number}")));
        setting_up.push(grant_role(&format!("u{number}"), &format!("r{number}")));
    }
    setting_up.push(Request::AuthEnable(pb::AuthEnableRequest {}));
    for request in setting_up {
        // A rejection means that an earlier call, whose response was lost, has succeeded.
        while client.call(Call::Manage(request.clone())).await == Outcome::Unknown {
            if client.is_healed() {
                return;
            }
        }
    }
    while !client.is_healed() {
        client.sleep(20, 800).await;
        let request = choose(&mut client, &config);
        client.call(Call::Manage(request)).await;
    }
}

fn choose(client: &mut Client, config: &SimConfig) -> Request {
    let user = format!("u{}", client.rng.below(USERS));
    let role = format!("r{}", client.rng.below(ROLES));
    match client.rng.below(100) {
        0..30 => grant(client, config, &role),
        30..50 => {
            let held = client.shared.lock().checker.auth.current().role(&role).to_vec();
            let Some(victim) = (!held.is_empty()).then(|| client.rng.pick(&held).clone()) else {
                return grant(client, config, &role);
            };
            Request::AuthRoleRevokePermission(pb::AuthRoleRevokePermissionRequest {
                role,
                key: victim.key,
                range_end: victim.range_end,
            })
        }
        50..70 => grant_role(&user, &role),
        70..80 => Request::AuthUserRevokeRole(pb::AuthUserRevokeRoleRequest { name: user, role }),
        80..84 => Request::AuthUserDelete(pb::AuthUserDeleteRequest { name: user }),
        84..90 => add_user(&user),
        90..92 => Request::AuthRoleDelete(pb::AuthRoleDeleteRequest { role }),
        92..96 => add_role(&role),
        96 => Request::AuthDisable(pb::AuthDisableRequest {}),
        _ => Request::AuthEnable(pb::AuthEnableRequest {}),
    }
}

fn add_user(name: &str) -> Request {
    Request::AuthUserAdd(pb::AuthUserAddRequest {
        name: name.to_owned(),
        options: Some(UserAddOptions { no_password: true }),
        ..Default::default()
    })
}

fn add_role(name: &str) -> Request {
    Request::AuthRoleAdd(pb::AuthRoleAddRequest {
        name: name.to_owned(),
    })
}

fn grant_role(user: &str, role: &str) -> Request {
    Request::AuthUserGrantRole(pb::AuthUserGrantRoleRequest {
        user: user.to_owned(),
        role: role.to_owned(),
    })
}

/// Grants a permission on one key, some keys or all keys. With few keys in a run most are covered, with many they are
/// not.
fn grant(client: &mut Client, config: &SimConfig, role: &str) -> Request {
    let key = |client: &mut Client| -> Bytes { format!("k{}", client.rng.below(config.keys)).into() };
    let (one, two) = (key(client), key(client));
    let (key, range_end) = match client.rng.below(5) {
        0 | 1 => (one, Bytes::new()),
        2 | 3 if one < two => (one, two),
        2 | 3 if two < one => (two, one),
        _ => ("k".into(), "l".into()),
    };
    let kinds = [Type::Read, Type::Write, Type::Readwrite, Type::Readwrite];
    Request::AuthRoleGrantPermission(pb::AuthRoleGrantPermissionRequest {
        name: role.to_owned(),
        perm: Some(Permission {
            perm_type: *client.rng.pick(&kinds) as i32,
            key,
            range_end,
        }),
    })
}
