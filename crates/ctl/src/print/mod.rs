//! Responses as text, in etcdctl's output formats.

pub(crate) mod age;
pub mod console;
mod fields;
mod json;
mod protobuf;
mod simple;
mod table;
mod terminal;
pub mod top;

use crate::exit::{Failure, Result};
use client::pb::etcdserverpb::*;
use std::io::IsTerminal;
use std::time::Duration;

/// Output format (`--write-out`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub enum Format {
    Simple,
    Json,
    Fields,
    Protobuf,
    Table,
}

/// Settings for formatting responses.
#[derive(Clone, Copy, Debug)]
pub struct Printer {
    /// `--write-out`.
    pub format: Format,
    /// `--hex`.
    pub hex: bool,
    /// `--print-value-only`.
    pub value_only: bool,
    /// Largest width of a table. `None` if the output is not a terminal, so that scripts get every column.
    pub width: Option<usize>,
}

/// A response, with the parts of the request that its output contains.
#[allow(missing_docs)]
pub enum Report<'a> {
    Get(&'a RangeResponse),
    Put(&'a PutResponse),
    Delete(&'a DeleteRangeResponse),
    Txn(&'a TxnResponse),
    Watch(&'a WatchResponse),
    Grant(&'a LeaseGrantResponse),
    Revoke(i64, &'a LeaseRevokeResponse),
    KeepAlive(&'a LeaseKeepAliveResponse),
    /// Response, and whether its keys were requested.
    TimeToLive(&'a LeaseTimeToLiveResponse, bool),
    Leases(&'a LeaseLeasesResponse),
    MemberAdd(&'a MemberAddResponse),
    MemberRemove(u64, &'a MemberRemoveResponse),
    MemberUpdate(u64, &'a MemberUpdateResponse),
    MemberPromote(u64, &'a MemberPromoteResponse),
    MemberList(&'a MemberListResponse),
    Health(&'a [Health]),
    Status(&'a [(String, StatusResponse)]),
    HashKv(&'a [(String, HashKvResponse)]),
    /// Old leader, new leader.
    MoveLeader(u64, u64, &'a MoveLeaderResponse),
    DowngradeValidate(&'a DowngradeResponse),
    DowngradeEnable(&'a DowngradeResponse),
    DowngradeCancel(&'a DowngradeResponse),
    Alarm(&'a AlarmResponse),
    RoleAdd(&'a str, &'a AuthRoleAddResponse),
    RoleGet(&'a str, &'a AuthRoleGetResponse),
    RoleDelete(&'a str, &'a AuthRoleDeleteResponse),
    RoleList(&'a AuthRoleListResponse),
    RoleGrantPermission(&'a str, &'a AuthRoleGrantPermissionResponse),
    /// Role, key, end of the range.
    RoleRevokePermission(&'a str, &'a str, &'a [u8], &'a AuthRoleRevokePermissionResponse),
    UserAdd(&'a str, &'a AuthUserAddResponse),
    UserGet(&'a str, &'a AuthUserGetResponse),
    UserList(&'a AuthUserListResponse),
    UserChangePassword(&'a AuthUserChangePasswordResponse),
    /// User, role.
    UserGrantRole(&'a str, &'a str, &'a AuthUserGrantRoleResponse),
    /// User, role.
    UserRevokeRole(&'a str, &'a str, &'a AuthUserRevokeRoleResponse),
    UserDelete(&'a str, &'a AuthUserDeleteResponse),
    AuthStatus(&'a AuthStatusResponse),
}

/// Result of `endpoint health` for one endpoint.
#[derive(Clone, Debug)]
pub struct Health {
    /// Endpoint as the user specified it.
    pub endpoint: String,
    /// Response time. `None` if there was no connection.
    pub took: Option<Duration>,
    /// Error message, empty if the endpoint is healthy.
    pub error: String,
}

impl Printer {
    /// Like [`Printer::render`], but if standard output is a terminal, keys and values that are not text become readable.
    pub(crate) fn render_for_stdout(&self, report: &Report) -> Result<Vec<u8>> {
        match self.format {
            Format::Simple => simple::render(self, report, std::io::stdout().is_terminal()),
            _ => self.render(report),
        }
    }

    /// Returns the text for standard output. Fails if the format does not support the response.
    pub fn render(&self, report: &Report) -> Result<Vec<u8>> {
        match self.format {
            Format::Simple => simple::render(self, report, false),
            Format::Json => json::render(self, report),
            Format::Fields => fields::render(self, report),
            Format::Protobuf => protobuf::render(report),
            Format::Table => table::render(report, self.width).map(String::into_bytes),
        }
    }
}

impl Format {
    /// Parses the value of the flag.
    pub fn parse(text: &str) -> Result<Format> {
        match text {
            "simple" => Ok(Format::Simple),
            "json" => Ok(Format::Json),
            "fields" => Ok(Format::Fields),
            "protobuf" => Ok(Format::Protobuf),
            "table" => Ok(Format::Table),
            _ => Err(Failure::feature("unsupported output format")),
        }
    }
}

fn unsupported(format: &str) -> Failure {
    Failure::feature(format!("{format} not supported as output format"))
}

fn event_name(kind: client::pb::mvccpb::event::EventType) -> &'static str {
    kind.as_str_name()
}
