//! The output formats of each command. They are checked before it runs, so that a refusal changes nothing.

use super::Command;
use crate::command::access::{auth, user};
use crate::command::cluster::member;
use crate::command::coordination::lease;
use crate::print::Format::{self, Fields, Json, Protobuf, Simple};

/// Those of most responses of etcd's API.
const RESPONSE: &[Format] = &[Simple, Json, Fields, Protobuf];
/// Those of the responses whose fields etcdctl does not print.
const NO_FIELDS: &[Format] = &[Simple, Json, Protobuf];
/// Those of results that are too deeply nested for rows.
const NESTED: &[Format] = &[Simple, Json];

pub(super) fn of(command: &Command) -> &'static [Format] {
    match command {
        Command::Member(member::Command::List { .. }) => Format::ALL,
        // The output of a job is its own.
        Command::Lock(flags) if flags.has_command() => Format::ALL,
        Command::Register(_) => Format::ALL,
        Command::Export(flags) if flags.prints_yaml() => Format::OF_TEXT,
        Command::Completion(_) | Command::Options | Command::Ui(_) => Format::OF_TEXT,
        Command::Lease(lease::Command::Owners { .. })
        | Command::Locks(_)
        | Command::Services(_)
        | Command::Tree(_)
        | Command::Du(_)
        | Command::Search(_)
        | Command::History(_)
        | Command::Diff(_)
        | Command::Rollback(_)
        | Command::Export(_)
        | Command::Import(_)
        | Command::Top(_)
        | Command::Events(_) => NESTED,
        Command::User(user::Command::Get { detail: false, .. } | user::Command::List { .. })
        | Command::Auth(auth::Command::Status { .. })
        | Command::Member(_)
        | Command::MoveLeader(_)
        | Command::Downgrade(_) => NO_FIELDS,
        Command::Get(_)
        | Command::Put(_)
        | Command::Del(_)
        | Command::Txn(_)
        | Command::Watch(_)
        | Command::Lease(_)
        | Command::Alarm(_)
        | Command::Lock(_)
        | Command::Elect(_)
        | Command::User(_)
        | Command::Role(_) => RESPONSE,
        Command::Compaction(_)
        | Command::Defrag(_)
        | Command::Endpoint(_)
        | Command::Site(_)
        | Command::Snapshot(_)
        | Command::Auth(_)
        | Command::MakeMirror(_)
        | Command::Migrate(_)
        | Command::Console(_)
        | Command::Check(_)
        | Command::Version => Format::OF_SUMMARY,
    }
}
