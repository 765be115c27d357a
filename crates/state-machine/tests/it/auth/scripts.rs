//! Runs the scripts in tests/auth/scripts: blocks of commands, `---`, and the expected output. `UPDATE_GOLDENFILES=1`
//! records the output again; review it before committing.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use model::pb::authpb::permission::Type;
use model::pb::authpb::{Permission, UserAddOptions};
use model::pb::etcdserverpb as pb;
use model::{KeyRange, LogIndex, Rejection, Request, Response};
use state_machine::auth::{AuthStore, NoLeases, Principal, Tokens};
use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

/// A store and the rows that its caller would have stored. Commands are anonymous unless `as` names a user.
struct Harness {
    store: AuthStore,
    rows: BTreeMap<Bytes, Bytes>,
    index: u64,
    now: Duration,
}

impl Harness {
    fn new() -> Harness {
        let tokens = Tokens::open("simple", Duration::from_secs(300)).expect("tokens");
        Harness {
            store: AuthStore::new(Arc::new(tokens)),
            rows: BTreeMap::new(),
            index: 0,
            now: Duration::ZERO,
        }
    }

    fn run(&mut self, line: &str) -> String {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words[..] {
            ["as", user, ref rest @ ..] => {
                let rules = self.store.snapshot().clone();
                let who = Principal {
                    user,
                    revision: rules.revision(),
                };
                match rules.authorize(who, &request(rest), &NoLeases) {
                    Ok(()) => self.run(&rest.join(" ")),
                    Err(rejection) => rejection.to_string(),
                }
            }
            ["may", user, access, key] => self.may(user, access, key, ""),
            ["may", user, access, key, end] => self.may(user, access, key, end),
            ["at", seconds] => {
                self.now = Duration::from_secs(seconds.parse().expect("seconds"));
                "ok".into()
            }
            ["whose", token] => {
                match self
                    .store
                    .tokens()
                    .identify(self.store.snapshot(), token, self.now, 0)
                {
                    Ok(identity) => format!("{} at revision {}", identity.user, identity.revision),
                    Err(rejection) => rejection.to_string(),
                }
            }
            ["credentials", user] => match self.store.snapshot().credentials(user) {
                Ok(found) => format!("{} at revision {}", found.hash.escape_ascii(), found.revision),
                Err(rejection) => rejection.to_string(),
            },
            ["rows"] => {
                let row = |(key, value): (&Bytes, &Bytes)| {
                    format!("\n  {} = {}", key.escape_ascii(), value.escape_ascii())
                };
                self.rows.iter().map(row).collect()
            }
            ["restart"] => {
                let before = self.store.snapshot().clone();
                let tokens = self.store.tokens().clone();
                self.store = AuthStore::load(self.rows.clone(), tokens).expect("rows");
                format!("same: {}", before == *self.store.snapshot())
            }
            _ => self.apply(&request(&words)),
        }
    }

    fn apply(&mut self, request: &Request) -> String {
        self.index += 1;
        let before = self.store.snapshot().revision();
        let mut rows = Vec::new();
        let response = self
            .store
            .apply(request, LogIndex(self.index), &mut rows)
            .expect("an auth command");
        let written = rows.len();
        for row in rows {
            match row.value {
                Some(value) => self.rows.insert(row.key, value),
                None => self.rows.remove(&row.key),
            };
        }
        assert!(response.is_ok() || written == 0, "a refusal must write nothing");
        let after = self.store.snapshot().revision();
        let revision = if after == before {
            String::new()
        } else {
            format!(", revision {after}")
        };
        show(response) + &revision
    }

    fn may(&self, user: &str, access: &str, key: &str, end: &str) -> String {
        let rules = self.store.snapshot();
        let who = Principal {
            user: user.trim_matches('-'),
            revision: rules.revision(),
        };
        let range = KeyRange::new(bytes(key), bytes(end));
        let result = match access {
            "read" => rules.require_read(who, &range),
            "write" => rules.require_write(who, &range),
            _ => panic!("unknown access {access:?}"),
        };
        result.map_or_else(|rejection| rejection.to_string(), |()| "yes".into())
    }
}

/// Replaces `\0` by a zero byte.
fn bytes(text: &str) -> Bytes {
    text.replace("\\0", "\0").into()
}

fn request(words: &[&str]) -> Request {
    let own = |text: &str| text.to_owned();
    let permission = |access: &str, key: &str, end: &str| Permission {
        perm_type: match access {
            "read" => Type::Read.into(),
            "write" => Type::Write.into(),
            "readwrite" => Type::Readwrite.into(),
            other => other.parse().expect("a kind of permission"),
        },
        key: bytes(key),
        range_end: bytes(end),
    };
    match *words {
        ["enable"] => Request::AuthEnable(pb::AuthEnableRequest {}),
        ["disable"] => Request::AuthDisable(pb::AuthDisableRequest {}),
        ["status"] => Request::AuthStatus(pb::AuthStatusRequest {}),
        ["authenticate", name, prefix] => Request::Authenticate(pb::InternalAuthenticateRequest {
            name: own(name),
            password: String::new(),
            simple_token: own(prefix),
        }),
        ["user", "add", name] => Request::AuthUserAdd(pb::AuthUserAddRequest {
            name: own(name.trim_matches('-')),
            hashed_password: STANDARD.encode(format!("hash-of-{name}")),
            ..Default::default()
        }),
        ["user", "add", name, "no-password"] => Request::AuthUserAdd(pb::AuthUserAddRequest {
            name: own(name),
            options: Some(UserAddOptions { no_password: true }),
            ..Default::default()
        }),
        ["user", "delete", name] => Request::AuthUserDelete(pb::AuthUserDeleteRequest { name: own(name) }),
        ["user", "password", name, hash] => {
            Request::AuthUserChangePassword(pb::AuthUserChangePasswordRequest {
                name: own(name),
                password: String::new(),
                hashed_password: if hash == "bad" {
                    own("not base64!")
                } else {
                    STANDARD.encode(hash)
                },
            })
        }
        ["user", "grant", user, role] => Request::AuthUserGrantRole(pb::AuthUserGrantRoleRequest {
            user: own(user),
            role: own(role),
        }),
        ["user", "revoke", name, role] => Request::AuthUserRevokeRole(pb::AuthUserRevokeRoleRequest {
            name: own(name),
            role: own(role),
        }),
        ["user", "get", name] => Request::AuthUserGet(pb::AuthUserGetRequest { name: own(name) }),
        ["user", "list"] => Request::AuthUserList(pb::AuthUserListRequest {}),
        ["role", "add", name] => Request::AuthRoleAdd(pb::AuthRoleAddRequest {
            name: own(name.trim_matches('-')),
        }),
        ["role", "delete", role] => Request::AuthRoleDelete(pb::AuthRoleDeleteRequest { role: own(role) }),
        ["role", "get", role] => Request::AuthRoleGet(pb::AuthRoleGetRequest { role: own(role) }),
        ["role", "list"] => Request::AuthRoleList(pb::AuthRoleListRequest {}),
        ["role", "grant", name] => Request::AuthRoleGrantPermission(pb::AuthRoleGrantPermissionRequest {
            name: own(name),
            perm: None,
        }),
        ["role", "grant", name, access, ref keys @ ..] => {
            Request::AuthRoleGrantPermission(pb::AuthRoleGrantPermissionRequest {
                name: own(name),
                perm: Some(permission(
                    access,
                    keys.first().unwrap_or(&""),
                    keys.get(1).unwrap_or(&""),
                )),
            })
        }
        ["role", "revoke", role, key, ref end @ ..] => {
            Request::AuthRoleRevokePermission(pb::AuthRoleRevokePermissionRequest {
                role: own(role),
                key: bytes(key),
                range_end: bytes(end.first().unwrap_or(&"")),
            })
        }
        _ => panic!("unknown command {words:?}"),
    }
}

fn show(response: Result<Response, Rejection>) -> String {
    match response {
        Err(rejection) => rejection.to_string(),
        Ok(Response::AuthStatus(status)) => {
            format!("enabled: {}, revision {}", status.enabled, status.auth_revision)
        }
        Ok(Response::Authenticate(response)) => format!("token {}", response.token),
        Ok(Response::AuthUserGet(response)) => format!("{:?}", response.roles),
        Ok(Response::AuthUserList(response)) => format!("{:?}", response.users),
        Ok(Response::AuthRoleList(response)) => format!("{:?}", response.roles),
        Ok(Response::AuthRoleGet(response)) => {
            let mut out = String::from("[");
            for permission in &response.perm {
                let (key, end) = (permission.key.escape_ascii(), permission.range_end.escape_ascii());
                let access = Type::try_from(permission.perm_type).map_or("?", |access| access.as_str_name());
                let _ = write!(out, "({access} {key} {end})");
            }
            out + "]"
        }
        Ok(_) => "ok".into(),
    }
}

#[test]
fn scripts_produce_the_recorded_output() {
    test_support::golden::check_scripts(
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/auth/scripts"),
        |script| {
            let mut harness = Harness::new();
            test_support::golden::run_blocks(script, |line| harness.run(line))
        },
    );
}
