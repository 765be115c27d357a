//! `lock`

use super::job::Job;
use super::lock_loss::Loss;
use crate::command::child_input;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go::io_error;
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::Report;
use bytes::Bytes;
use clap::Args;
use client::pb::etcdserverpb::RangeRequest;
use client::{Mutex, Session, outlast_outage};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
/// Documentation of the command.
pub const PAGES: &[Page] = &[Page {
    path: "lock",
    args: &[
        ("LOCK", "Lock name"),
        (
            "[COMMAND]...",
            "Command to run while holding the lock. It gets ETCD_LOCK_FENCING_TOKEN, and is stopped if the lock is lost",
        ),
    ],
    examples: &[
        (
            "Run a backup on only one machine at a time",
            "quoratectl lock backup ./backup.sh",
        ),
        ("Hold a lock until Ctrl-C", "quoratectl lock maintenance"),
    ],
}];

/// Longest time between SIGTERM and SIGKILL. It is a tenth of a shorter TTL.
const GRACE_MAX: Duration = Duration::from_secs(2);
const LOST: &str = "session expired: the lock is lost";

#[derive(Args, Debug)]
pub struct Flags {
    args: Vec<String>,
    /// Seconds before the lock is released if this client disappears
    #[arg(value_name = "SECONDS", long, default_value_t = 10, value_parser = parse_int)]
    ttl: i64,
    /// Forward standard input to the command
    #[arg(long)]
    stdin: bool,
}

pub async fn run(context: &Context, flags: Flags) -> Result {
    let Some((name, command)) = flags.args.split_first() else {
        return Err(Failure::arguments(
            "lock takes a lock name argument and an optional command to execute",
        ));
    };
    // etcdctl uses the default of its sessions for these values.
    let ttl = if flags.ttl > 0 { flags.ttl } else { 60 };
    let session = Session::begin(&context.client_without_timeout().await?, ttl).await?;
    let mutex = tokio::select! {
        mutex = wait_for_turn(&session, Mutex::lock(&session, name)) => mutex?,
        signal = interrupted() => return signal.and(cancel(context, session).await),
    };
    if let Some((program, arguments)) = command.split_first() {
        let grace = GRACE_MAX.min(Duration::from_secs(ttl.unsigned_abs()) / 10);

        let mut command = Command::new(program);
        command.args(arguments).stdin(child_input::stdio(flags.stdin));
        let result = run_locked(&session, mutex, program, command, grace).await;
        if !flags.stdin {
            child_input::warn_of_loss().await;
        }
        return result;
    }
    tokio::select! {
        held = hold(context, &session, mutex.key()) => held?,
        () = mutex.lost() => return Err(Loss::note(&session, Duration::ZERO).explain(LOST).await),
    }
    Ok(mutex.unlock().await?)
}

/// Runs a command and releases the lock. Stops the command if the lock is lost.
async fn run_locked(
    session: &Session,
    mutex: Mutex,
    program: &str,
    mut command: Command,
    grace: Duration,
) -> Result {
    command
        .env("ETCD_LOCK_KEY", OsStr::from_bytes(mutex.key()))
        .env("ETCD_LOCK_REV", mutex.revision().to_string())
        .env("ETCD_LOCK_FENCING_TOKEN", mutex.fencing_token().to_string());
    let mut job = match Job::start(command) {
        Ok(job) => job,
        Err(error) => {
            // Best effort: the key disappears with the session.
            _ = mutex.unlock().await;
            return Err(Failure::error(match program.contains('/') {
                true => format!("fork/exec {program}: {}", io_error(&error)),
                false => format!("exec: {program:?}: executable file not found in $PATH"),
            }));
        }
    };
    let ended = tokio::select! {
        biased;
        status = job.wait() => Some(status),
        // The command must have ended when the cluster gives the lock to the next client.
        () = session.expires_within(grace) => None,
        () = mutex.lost() => None,
    };
    let Some(status) = ended else {
        let loss = Loss::note(session, grace);
        let message = match job.stop(grace).await {
            true => format!("{LOST}, and the command was stopped"),
            false => format!("{LOST}, and processes of the command cannot be stopped"),
        };
        return Err(loss.explain(message).await);
    };
    let ending = status_text(status);
    match (status.code(), mutex.release().await) {
        (_, Ok(false)) => {
            let message = format!("{LOST}, and the command has ended with {ending}");
            Err(Loss::note(session, Duration::ZERO).explain(message).await)
        }
        (Some(0), Ok(true)) => Ok(()),
        (Some(0), Err(error)) => Err(Failure::error(format!(
            "{error}\nThe command has succeeded, but the release of the lock is not confirmed. It ends with its TTL."
        ))),
        (code, _) => Err(Failure::with_code(
            code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1),
            ending,
        )),
    }
}

/// Waits for a lock or a leadership. Adds the cause if the place in the queue is lost.
pub(super) async fn wait_for_turn<T>(
    session: &Session,
    turn: impl Future<Output = client::Result<T>>,
) -> Result<T> {
    match turn.await {
        Err(error @ client::Error::SessionExpired) => {
            Err(Loss::note(session, Duration::ZERO).explain(error).await)
        }
        result => Ok(result?),
    }
}

/// Prints the key of a lock or a leadership, and waits for SIGINT or SIGTERM.
pub(super) async fn hold(context: &Context, session: &Session, key: &Bytes) -> Result {
    let request = RangeRequest {
        key: key.clone(),
        ..Default::default()
    };
    let print = async {
        let response = outlast_outage(|| session.client().range(request.clone())).await?;
        if response.kvs.is_empty() {
            return Err(Failure::error("lock lost on init"));
        }
        context.print(Report::Get(&response))?;
        std::future::pending().await
    };
    tokio::select! {
        biased;
        signal = interrupted() => signal,
        failure = print => failure,
    }
}

/// Leaves the queue after a signal, by revoking the lease. Always fails.
pub(super) async fn cancel(context: &Context, session: Session) -> Result {
    // Best effort: the lease expires anyway.
    _ = tokio::time::timeout(context.timeout, session.close()).await;
    Err(Failure::error("context canceled"))
}

/// Waits for SIGINT or SIGTERM.
pub async fn interrupted() -> Result {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::io)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::io)?;
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Ok(())
}

/// Returns Go's text for the exit status of a program.
pub fn status_text(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit status {code}"),
        (None, Some(signal)) => format!("signal: {signal}"),
        (None, None) => "unknown status".to_owned(),
    }
}
