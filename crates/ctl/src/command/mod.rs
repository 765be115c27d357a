//! The commands, one file each.

pub mod alarm;
pub mod auth;
pub mod check;
pub mod check_datascale;
pub mod check_perf;
pub mod compact;
pub mod completion;
pub mod console;
pub mod defrag;
pub mod delete;
pub mod diff;
pub mod downgrade;
pub mod elect;
pub mod endpoint;
pub mod events;
pub mod get;
pub mod history;
pub mod lease;
pub mod lock;
mod lock_loss;
pub mod make_mirror;
pub mod member;
pub mod migrate;
mod mirror_overlap;
mod mirror_stale;
pub mod move_leader;
pub mod put;
pub mod role;
pub mod search;
pub mod snapshot;
pub mod top;
pub mod tree;
pub mod txn;
pub mod user;
pub mod watch;
pub mod watch_args;

use crate::ETCD_VERSION;
use crate::cli::{Command, Invocation};
use crate::context::{Context, print_line};
use crate::exit::{Failure, Result};
use crate::help::documented;
use crate::{advice, manual, ui, web};
use bytes::Bytes;
use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;

/// Runs a command.
pub async fn run(invocation: Invocation) -> Result {
    match &invocation.command {
        Command::Version => return version(),
        Command::Completion(flags) => return completion::run(flags),
        Command::Options => return options(),
        _ => {}
    }
    let is_write = advice::is_write(&invocation.name);
    let (context, command) = Context::new(invocation).await?;
    match run_with(&context, command).await {
        Ok(()) => Ok(()),
        Err(failure) => {
            let outcome = advice::outcome(&context, &failure).filter(|_| is_write);
            Err(advice::explain(&context, failure).await.with_line(outcome))
        }
    }
}

async fn run_with(context: &Context, command: Command) -> Result {
    match command {
        Command::Get(flags) => get::run(context, flags).await,
        Command::Put(flags) => put::run(context, flags).await,
        Command::Del(flags) => delete::run(context, flags).await,
        Command::Txn(flags) => txn::run(context, flags).await,
        Command::Compaction(flags) => compact::run(context, flags).await,
        Command::Watch(flags) => watch::run(context, flags).await,
        Command::Lease(command) => lease::run(context, command).await,
        Command::Alarm(command) => alarm::run(context, command).await,
        Command::Defrag(flags) => defrag::run(context, flags).await,
        Command::Endpoint(flags) => endpoint::run(context, flags).await,
        Command::MoveLeader(flags) => move_leader::run(context, flags).await,
        Command::Member(command) => member::run(context, command).await,
        Command::Snapshot(command) => snapshot::run(context, command).await,
        Command::Downgrade(command) => downgrade::run(context, command).await,
        Command::Lock(flags) => lock::run(context, flags).await,
        Command::Elect(flags) => elect::run(context, flags).await,
        Command::Auth(command) => auth::run(context, command).await,
        Command::User(command) => user::run(context, command).await,
        Command::Role(command) => role::run(context, command).await,
        Command::MakeMirror(flags) => make_mirror::run(context, flags).await,
        Command::Migrate(command) => migrate::run(context, command).await,
        Command::Check(command) => check::run(context, command).await,
        Command::Tree(flags) => tree::run(context, flags).await,
        Command::Search(flags) => search::run(context, flags).await,
        Command::History(flags) => history::run(context, flags).await,
        Command::Diff(flags) => diff::run(context, flags).await,
        Command::Top(flags) => top::run(context, flags).await,
        Command::Events(flags) => events::run(context, flags).await,
        Command::Console(flags) => web::run(context, flags).await,
        Command::Ui(flags) => ui::run(context, flags).await,
        Command::Version | Command::Completion(_) | Command::Options => Ok(()),
    }
}

fn version() -> Result {
    let (api, _) = ETCD_VERSION.rsplit_once('.').unwrap_or((ETCD_VERSION, ""));
    print_line(format!("etcdctl version: {ETCD_VERSION}"))?;
    print_line(format!("API version: {api}"))?;
    print_line(format!("quoratectl version: {}", env!("CARGO_PKG_VERSION")))
}

/// Prints the flags of all commands under cobra's title.
fn options() -> Result {
    let flags = manual::flags(&documented(), None);
    print_line(format!(
        "The following options can be passed to any command:\n\n{flags}\n"
    ))?;
    print_line("Each can also be set by an environment variable: ETCDCTL_ENDPOINTS is --endpoints.")
}

/// Returns an argument's bytes. Keys and values need not be text.
pub(crate) fn to_bytes(argument: &OsStr) -> Bytes {
    Bytes::copy_from_slice(argument.as_bytes())
}

/// Returns the only argument, or the usage error.
pub(crate) fn single<'a, T>(args: &'a [T], usage: &str) -> Result<&'a T> {
    match args {
        [one] => Ok(one),
        _ => Err(Failure::arguments(usage)),
    }
}

/// Fails with the usage error if there are arguments.
pub(crate) fn none<T>(args: &[T], usage: &str) -> Result {
    match args {
        [] => Ok(()),
        _ => Err(Failure::arguments(usage)),
    }
}

/// Parses a member ID.
pub(crate) fn member_id(text: &str) -> Result<u64> {
    u64::from_str_radix(text, 16).map_err(|error| {
        let reason = number_error("ParseUint", text, error.kind());
        Failure::arguments(format!("bad member ID arg ({reason}), expecting ID in Hex"))
    })
}

/// Returns Go's message for an invalid number.
pub(crate) fn number_error(function: &str, text: &str, kind: &std::num::IntErrorKind) -> String {
    use std::num::IntErrorKind::{NegOverflow, PosOverflow};
    let reason = match kind {
        PosOverflow | NegOverflow => "value out of range",
        _ => "invalid syntax",
    };
    format!(
        "strconv.{function}: parsing {}: {reason}",
        crate::go::quote(text.as_bytes())
    )
}

/// Parses a consistency, `l` or `s`. Returns whether the endpoint may serve a read from its own state.
pub(crate) fn is_serializable(consistency: &str) -> Result<bool> {
    match consistency {
        "l" => Ok(false),
        "s" => Ok(true),
        _ => Err(Failure::feature(format!(
            "unknown consistency flag {}",
            crate::go::quote(consistency.as_bytes())
        ))),
    }
}

/// Returns key and range end for a single key, the range `[key, end)`, a prefix, or all keys from a key on.
pub(crate) fn key_range(
    key: &OsStr,
    end: Option<&OsString>,
    prefix: bool,
    from_key: bool,
) -> Result<(Bytes, Bytes)> {
    let everything = Bytes::from_static(&[0]);
    let key = to_bytes(key);
    match end {
        Some(_) if prefix || from_key => Err(Failure::arguments(
            "too many arguments, only accept one argument when `--prefix` or `--from-key` is set",
        )),
        Some(end) => Ok((key, to_bytes(end))),
        None if (prefix || from_key) && key.is_empty() => Ok((everything.clone(), everything)),
        None if prefix => {
            let end = client::kv::prefix_end(&key);
            Ok((key, end))
        }
        None if from_key => Ok((key, everything)),
        None => Ok((key, Bytes::new())),
    }
}
