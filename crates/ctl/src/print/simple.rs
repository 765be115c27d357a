//! The default format: short messages, and keys and values without escaping.

use super::report::Report;
use super::{Printer, table};
use crate::exit::report::Result;
use bytes::Bytes;
use rpc_client::kv;
use rpc_client::pb::authpb::Permission;
use rpc_client::pb::authpb::permission::Type;
use rpc_client::pb::etcdserverpb::response_op::Response;
use rpc_client::pb::etcdserverpb::{
    AlarmResponse, AlarmType, AuthRoleGetResponse, LeaseTimeToLiveResponse, ResponseHeader, TxnResponse,
    WatchResponse,
};
use rpc_client::pb::mvccpb::KeyValue;
use std::io::Write;

pub(super) fn render(printer: &Printer, report: &Report, is_terminal: bool) -> Result<Vec<u8>> {
    let mut out = Out {
        printer,
        is_terminal,
        bytes: Vec::new(),
    };
    out.report(report)?;
    Ok(out.bytes)
}

struct Out<'a> {
    printer: &'a Printer,
    is_terminal: bool,
    bytes: Vec<u8>,
}

macro_rules! line {
    ($out:expr, $($arg:tt)*) => {
        // Writing to memory does not fail.
        _ = writeln!($out.bytes, $($arg)*)
    };
}

impl Out<'_> {
    fn report(&mut self, report: &Report) -> Result {
        match report {
            Report::Get(response) => self.key_values(&response.kvs)?,
            Report::Put(response) => self.put(&response.prev_kv)?,
            Report::Delete(response) => {
                line!(self, "{}", response.deleted);
                self.key_values(&response.prev_kvs)?;
            }
            Report::Txn(response) => self.txn(response)?,
            Report::Watch(response) => self.watch(response)?,
            Report::Grant(lease) => line!(self, "lease {:016x} granted with TTL({}s)", lease.id, lease.ttl),
            Report::Revoke(id, _) => line!(self, "lease {id:016x} revoked"),
            Report::KeepAlive(lease) => {
                line!(self, "lease {:016x} keepalived with TTL({})", lease.id, lease.ttl)
            }
            Report::TimeToLive(response, keys) => self.time_to_live(response, *keys),
            Report::Leases(response) => {
                line!(self, "found {} leases", response.leases.len());
                for lease in &response.leases {
                    line!(self, "{:016x}", lease.id);
                }
            }
            Report::MemberAdd(response) => {
                let member = response.member.clone().unwrap_or_default();
                let change = if member.is_learner {
                    "added as learner to"
                } else {
                    "added to"
                };
                self.member(member.id, change, &response.header);
            }
            Report::MemberRemove(id, response) => self.member(*id, "removed from", &response.header),
            Report::MemberUpdate(id, response) => self.member(*id, "updated in", &response.header),
            Report::MemberPromote(id, response) => self.member(*id, "promoted in", &response.header),
            Report::MemberList(response) => self.rows(table::members(response)),
            // The caller prints unhealthy endpoints to standard error.
            Report::Health(found) => {
                for health in found.iter().filter(|health| health.error.is_empty()) {
                    let (endpoint, took) = (&health.endpoint, table::took(health));
                    line!(
                        self,
                        "{endpoint} is healthy: successfully committed proposal: took = {took}"
                    );
                }
            }
            Report::Status(found) => self.rows(table::statuses(found)),
            Report::HashKv(found) => self.rows(table::hashes(found)),
            Report::MoveLeader(from, to, _) => line!(self, "Leadership transferred from {from:x} to {to:x}"),
            Report::DowngradeValidate(response) => self.downgrade("validate", &response.version),
            Report::DowngradeEnable(response) => self.downgrade("enable", &response.version),
            Report::DowngradeCancel(response) => self.downgrade("cancel", &response.version),
            Report::Alarm(response) => self.alarms(response),
            Report::RoleAdd(role, _) => line!(self, "Role {role} created"),
            Report::RoleGet(role, response) => self.role(role, response),
            Report::RoleDelete(role, _) => line!(self, "Role {role} deleted"),
            Report::RoleList(response) => self.names(&response.roles),
            Report::RoleGrantPermission(role, _) => line!(self, "Role {role} updated"),
            Report::RoleRevokePermission(role, key, end, _) => {
                let keys = match &*String::from_utf8_lossy(end) {
                    "" => format!("key {key}"),
                    "\0" => format!("range [{key}, <open ended>"),
                    end => format!("range [{key}, {end})"),
                };
                line!(self, "Permission of {keys} is revoked from role {role}");
            }
            Report::UserAdd(user, _) => line!(self, "User {user} created"),
            Report::UserGet(user, response) => {
                line!(self, "User: {user}");
                let roles: String = response.roles.iter().map(|role| format!(" {role}")).collect();
                line!(self, "Roles:{roles}");
            }
            Report::UserDetail(user, response, roles) => {
                line!(self, "User: {user}");
                for (name, role) in response.roles.iter().zip(*roles) {
                    self.bytes.push(b'\n');
                    self.role(name, role);
                }
            }
            Report::UserList(response) => self.names(&response.users),
            Report::UserChangePassword(_) => line!(self, "Password updated"),
            Report::UserGrantRole(user, role, _) => line!(self, "Role {role} is granted to user {user}"),
            Report::UserRevokeRole(user, role, _) => line!(self, "Role {role} is revoked from user {user}"),
            Report::UserDelete(user, _) => line!(self, "User {user} deleted"),
            Report::AuthStatus(response) => {
                line!(self, "Authentication Status: {}", response.enabled);
                line!(self, "AuthRevision: {}", response.auth_revision);
            }
        }
        Ok(())
    }

    fn watch(&mut self, response: &WatchResponse) -> Result {
        for event in &response.events {
            let event = kv::event(event)?;
            line!(self, "{}", event.kind.as_str_name());
            if let Some(prev) = &event.prev_kv {
                self.key_value(prev);
            }
            self.key_value(&event.kv);
        }
        Ok(())
    }

    fn put(&mut self, prev_kv: &Bytes) -> Result {
        line!(self, "OK");
        if !prev_kv.is_empty() {
            self.key_value(&kv::key_value(prev_kv)?);
        }
        Ok(())
    }

    fn txn(&mut self, response: &TxnResponse) -> Result {
        line!(self, "{}", if response.succeeded { "SUCCESS" } else { "FAILURE" });
        for op in &response.responses {
            self.bytes.push(b'\n');
            match &op.response {
                Some(Response::ResponseRange(response)) => self.report(&Report::Get(response))?,
                Some(Response::ResponsePut(response)) => self.report(&Report::Put(response))?,
                Some(Response::ResponseDeleteRange(response)) => self.report(&Report::Delete(response))?,
                other => line!(self, "unexpected response {other:?}"),
            }
        }
        Ok(())
    }

    fn time_to_live(&mut self, response: &LeaseTimeToLiveResponse, with_keys: bool) {
        let (id, granted, left) = (response.id, response.granted_ttl, response.ttl);
        if granted == 0 && left == -1 {
            line!(self, "lease {id:016x} already expired");
            return;
        }
        _ = write!(
            self.bytes,
            "lease {id:016x} granted with TTL({granted}s), remaining({left}s)"
        );
        if with_keys {
            self.bytes.extend_from_slice(b", attached keys([");
            self.bytes.extend_from_slice(&response.keys.join(&b' '));
            self.bytes.extend_from_slice(b"])");
        }
        self.bytes.push(b'\n');
    }

    fn member(&mut self, id: u64, change: &str, header: &Option<ResponseHeader>) {
        let cluster = header.unwrap_or_default().cluster_id;
        line!(self, "Member {id:16x} {change} cluster {cluster:16x}");
    }

    fn downgrade(&mut self, action: &str, version: &str) {
        line!(self, "Downgrade {action} success, cluster version {version}");
    }

    fn key_values(&mut self, kvs: &[Bytes]) -> Result {
        for encoded in kvs {
            self.key_value(&kv::key_value(encoded)?);
        }
        Ok(())
    }

    fn key_value(&mut self, kv: &KeyValue) {
        let (key, value) = match self.is_terminal && !self.printer.hex {
            true => (super::terminal::key(&kv.key), super::terminal::value(&kv.value)),
            false => (kv.key[..].into(), kv.value[..].into()),
        };
        if !self.printer.value_only {
            self.text(&key);
        }
        self.text(&value);
    }

    fn text(&mut self, text: &[u8]) {
        if self.printer.hex {
            for byte in text {
                _ = write!(self.bytes, "\\x{byte:02x}");
            }
        } else {
            self.bytes.extend_from_slice(text);
        }
        self.bytes.push(b'\n');
    }

    fn rows(&mut self, (_, rows): table::Rows) {
        for row in rows {
            line!(self, "{}", row.join(", "));
        }
    }

    fn names(&mut self, names: &[String]) {
        for name in names {
            line!(self, "{name}");
        }
    }

    fn alarms(&mut self, response: &AlarmResponse) {
        // Go's text form of the message, which leaves out zero fields.
        for alarm in &response.alarms {
            let mut parts = Vec::new();
            if alarm.member_id != 0 {
                parts.push(format!("memberID:{}", alarm.member_id));
            }
            if alarm.alarm != AlarmType::None as i32 {
                parts.push(format!("alarm:{}", alarm.alarm().as_str_name()));
            }
            line!(self, "{}", parts.join(" "));
        }
    }

    fn role(&mut self, role: &str, response: &AuthRoleGetResponse) {
        line!(self, "Role {role}");
        // The root role has all permissions without a grant.
        if role == "root" && response.perm.is_empty() {
            line!(self, "KV Read:\n\t[, <open ended>\nKV Write:\n\t[, <open ended>");
            return;
        }
        for (title, wanted) in [("KV Read:", Type::Read), ("KV Write:", Type::Write)] {
            line!(self, "{title}");
            let permitted = |permission: &&Permission| {
                let kind = permission.perm_type();
                kind == wanted || kind == Type::Readwrite
            };
            for permission in response.perm.iter().filter(permitted) {
                self.permission(permission);
            }
        }
    }

    fn permission(&mut self, permission: &Permission) {
        let (key, end) = (&permission.key[..], &permission.range_end[..]);
        let mut text = b"\t".to_vec();
        match end {
            [] => text.extend_from_slice(key),
            [0] => text.extend([b"[", key, b", <open ended>"].concat()),
            _ => text.extend([b"[", key, b", ", end, b")"].concat()),
        }
        if !end.is_empty() && !key.is_empty() && kv::prefix_end(key) == end {
            text.extend([b" (prefix ", key, b")"].concat());
        }
        text.push(b'\n');
        self.bytes.append(&mut text);
    }
}
