//! `lock`
//!
//! The lock is lost if its key is deleted, its lease is revoked, or no renewal is confirmed for a full TTL. The job then
//! gets SIGTERM, and SIGKILL after a tenth of the TTL, or two seconds at most. `ETCD_LOCK_REV` is a revision at which the
//! lock was held, as with etcdctl.

use super::lock_loss::Loss;
use super::turn::{self, hold, wait_for_turn};
use crate::command::child_input;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go::{io_error, quote};
use crate::grammar::{parse_seconds, parse_ttl};
use crate::job::{self, Event, Job, Signals, Supervisor};
use crate::manual::Page;
use crate::print::Format;
use clap::{ArgMatches, Args};
use rpc_client::pb::etcdserverpb::LeaseRevokeRequest;
use rpc_client::{Mutex, Session};
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, MissedTickBehavior};

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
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
        (
            "Skip a job that is already running elsewhere",
            "quoratectl lock --timeout 0 nightly ./report.sh",
        ),
        ("Hold a lock until Ctrl-C", "quoratectl lock maintenance"),
    ],
}];

/// Longest time between SIGTERM and SIGKILL. It is a tenth of a shorter TTL.
const GRACE_MAX: Duration = Duration::from_secs(2);
/// The exit status if `--timeout` has passed: `EX_TEMPFAIL` of sysexits.h, which no other failure of this program has.
const TAKEN: u8 = 75;
const LOST: &str = "session expired: the lock is lost";

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<String>,
    /// Time before the lock is released if this client disappears, in seconds or with a unit
    #[arg(value_name = "TTL", long, default_value_t = 10, value_parser = parse_ttl)]
    ttl: i64,
    /// Exit with status 75 if the lock is still taken after this time, in seconds or with a unit. 0 tries once
    #[arg(value_name = "DURATION", long, value_parser = parse_seconds)]
    timeout: Option<Duration>,
    /// Forward standard input to the command
    #[arg(long)]
    stdin: bool,
    #[arg(skip)]
    supervisor: Option<Supervisor>,
}

impl Flags {
    fn has_command(&self) -> bool {
        self.args.len() > 1
    }

    pub(crate) fn formats(&self) -> &'static [Format] {
        match self.has_command() {
            // The output of a job is its own.
            true => Format::ALL,
            false => Format::OF_RESPONSE,
        }
    }

    pub(crate) fn fork_supervisor(&mut self) -> io::Result<()> {
        if let [_, program, arguments @ ..] = &self.args[..] {
            let mut command = Command::new(program);
            command.args(arguments).stdin(child_input::stdio(self.stdin));
            self.supervisor = Some(Supervisor::fork(command)?);
        }
        Ok(())
    }
}

/// Refuses a `--timeout` that may be meant for the job, because many programs have one. etcdctl refuses it too.
pub(crate) fn check_order(flags: &ArgMatches) -> Result<(), &'static str> {
    let program = flags.indices_of("args").and_then(|mut words| words.nth(1));
    let timeout = flags.indices_of("timeout").and_then(Iterator::max);
    match program.zip(timeout) {
        Some((program, timeout)) if timeout > program => Err(
            "--timeout follows the command\nIf the flag is meant for your command, put -- before that command. If it is \
             meant for the lock, put it before the lock's name.",
        ),
        _ => Ok(()),
    }
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let Some((name, command)) = flags.args.split_first() else {
        return Err(Failure::arguments(
            "lock takes a lock name argument and an optional command to execute",
        ));
    };
    // Its queue would be all keys that begin with a slash.
    crate::command::args::not_empty(name, "the name of the lock")?;
    let ttl = if flags.ttl > 0 {
        flags.ttl
    } else {
        turn::SESSION_TTL
    };
    let job = flags.supervisor.map(Job::new).transpose().map_err(Failure::io)?;
    let patience = Patience {
        began: Instant::now(),
        for_lock: flags.timeout,
        for_call: context.timeout,
    };
    let client = match flags.timeout {
        Some(timeout) => context.client_within(timeout.max(context.timeout)).await?,
        None => context.client_without_timeout().await?,
    };
    let (session, mut signals) = patience.answer(turn::begin(&client, ttl)).await??;
    let mutex = tokio::select! {
        mutex = wait_for_turn(&session, name, patience.acquire(&session, name)) => mutex?,
        _ = signals.next() => return turn::cancel(context, session, &mut signals).await,
    };
    let Some(mutex) = mutex else {
        turn::leave(context, session).await;
        let message = format!("the lock {} is taken", quote(name.as_bytes()));
        return Err(Failure::with_code(TAKEN, message));
    };
    if let Some((job, program)) = job.zip(command.first()) {
        let locked = LockedJob {
            job,
            session: &session,
            grace: GRACE_MAX.min(Duration::from_secs(ttl.unsigned_abs()) / 10),
            timeout: context.timeout,
        };
        let result = locked.run(mutex, program, &mut signals).await;
        if !flags.stdin {
            child_input::warn_of_loss().await;
        }
        return result;
    }
    tokio::select! {
        held = hold(context, &session, mutex.key(), &mut signals) => held?,
        () = mutex.lost() => return Err(Loss::note(&session, Duration::ZERO).explain(LOST).await),
    }
    mutex.unlock().await?;
    revoke(&session, context.timeout).await;
    Ok(())
}

/// Ends the lease of a released lock. Its expiry would look like a crash in the metrics.
async fn revoke(session: &Session, timeout: Duration) {
    let request = LeaseRevokeRequest { id: session.lease() };
    // Best effort: the lease expires anyway.
    _ = tokio::time::timeout(timeout, session.client().lease_revoke(request)).await;
}

/// How long the command waits.
struct Patience {
    began: Instant,
    /// `None` for no limit.
    for_lock: Option<Duration>,
    for_call: Duration,
}

impl Patience {
    /// Waits for the cluster. An outage is an ordinary error, because it doesn't show that anyone else runs the job.
    async fn answer<T>(&self, call: impl Future<Output = T>) -> rpc_client::Result<T> {
        let limit = self.left().max(self.for_call);
        let answer = tokio::time::timeout(limit, call).await;
        answer.map_err(|_| rpc_client::Error::Timeout)
    }

    /// Returns `None` if the lock is still taken when the time is up.
    async fn acquire(&self, session: &Session, name: &str) -> rpc_client::Result<Option<Mutex>> {
        if self.for_lock != Some(Duration::ZERO) {
            let waiting = tokio::time::timeout(self.left(), Mutex::lock(session, name));
            if let Ok(mutex) = waiting.await {
                return mutex.map(Some);
            }
        }
        self.answer(Mutex::try_lock(session, name)).await?
    }

    fn left(&self) -> Duration {
        let left = |limit: Duration| limit.saturating_sub(self.began.elapsed());
        self.for_lock.map_or(Duration::MAX, left)
    }
}

/// A job that must not outlast a lock.
struct LockedJob<'a> {
    job: Job,
    session: &'a Session,
    /// Time between SIGTERM and SIGKILL if the lock is lost.
    grace: Duration,
    /// Time limit for the release after a signal to stop.
    timeout: Duration,
}

impl LockedJob<'_> {
    /// Runs the job, and releases the lock when it is gone.
    async fn run(mut self, mutex: Mutex, program: &str, signals: &mut Signals) -> Result {
        let variables = [
            // The name of the lock is valid UTF-8.
            ("ETCD_LOCK_KEY", String::from_utf8_lossy(mutex.key()).into_owned()),
            ("ETCD_LOCK_REV", mutex.revision().to_string()),
            ("ETCD_LOCK_FENCING_TOKEN", mutex.fencing_token().to_string()),
        ];
        signals.catch_others().map_err(Failure::io)?;
        self.extend_deadline();
        if let Err(error) = self.job.start(&variables).await {
            // Best effort: the key disappears with the session.
            _ = mutex.unlock().await;
            return Err(Failure::error(
                match program.contains('/') || error.kind() != io::ErrorKind::NotFound {
                    true => format!("fork/exec {program}: {}", io_error(&error)),
                    false => format!("exec: {program:?}: executable file not found in $PATH"),
                },
            ));
        }
        self.wait(&mutex, signals).await?;
        let status = self.job.status();
        let ending = status_text(status);
        // Without a signal, an outage can delay the release for a whole TTL.
        let impatience = async {
            while !signals.next().await.is_stop() {}
            tokio::time::sleep(self.timeout).await;
        };
        let released = tokio::select! {
            released = mutex.release() => released,
            () = impatience => Err(rpc_client::Error::Timeout),
        };
        if matches!(released, Ok(true)) {
            revoke(self.session, self.timeout).await;
        }
        match (status.code(), released) {
            (_, Ok(false)) => {
                let message = format!("{LOST}, and the command has ended with {ending}");
                Err(Loss::note(self.session, Duration::ZERO).explain(message).await)
            }
            (Some(0), Ok(true)) => Ok(()),
            (Some(0), Err(error)) => Err(Failure::error(format!(
                "{error}\nThe command has succeeded, but the release of the lock is not confirmed. It ends with its TTL."
            ))),
            (code, _) => {
                let code = code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1);
                match Failure::with_code(code, ending) {
                    failure if self.job.was_interrupted() => Err(signals.attribute(failure)),
                    failure => Err(failure),
                }
            }
        }
    }

    /// Passes signals on until the job is gone. If the lock is lost first, stops the job and fails.
    async fn wait(&mut self, mutex: &Mutex, signals: &mut Signals) -> Result {
        let mut lost = std::pin::pin!(mutex.lost());
        let mut extensions = tokio::time::interval(self.grace / 4);
        extensions.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut is_stuck = false;
        loop {
            tokio::select! {
                biased;
                event = self.job.next() => match event {
                    Event::Exited => {}
                    Event::Overdue => break,
                    Event::Stuck => {
                        is_stuck = true;
                        print_error!("Warning: processes of the command cannot be stopped. The lock is held until they end.");
                    }
                    Event::Gone => return Ok(()),
                },
                // The job must be gone when the cluster gives the lock to the next client.
                () = self.session.expires_within(self.grace) => break,
                () = &mut lost => break,
                received = signals.next() => match is_stuck && received.is_stop() {
                    true => return Err(Failure::error("processes of the command still run, and the lock ends with its TTL")),
                    false => self.job.signal(received),
                },
                _ = extensions.tick() => self.extend_deadline(),
            }
        }
        let loss = Loss::note(self.session, self.grace);
        self.job.stop(self.grace);
        while !is_stuck {
            match self.job.next().await {
                Event::Gone => {
                    return Err(loss.explain(format!("{LOST}, and the command was stopped")).await);
                }
                event => is_stuck = event == Event::Stuck,
            }
        }
        let message = format!("{LOST}, and processes of the command cannot be stopped");
        Err(loss.explain(message).await)
    }

    /// Tells the supervisor when the lease can expire, in case this program is paused. The supervisor allows less time
    /// for stopping, so that it never acts before a program that is running.
    fn extend_deadline(&mut self) {
        let now = job::now();
        // A session only tells whether it expires within a given time, so this is a binary search.
        let mut left = Duration::ZERO;
        for step in (0..40).rev().map(|bit| Duration::from_millis(1 << bit)) {
            if self.session.lapse(left + step).is_none() {
                left += step;
            }
        }
        self.job.set_deadline(now + left, self.grace / 2);
    }
}

/// Waits for SIGINT or SIGTERM.
pub(crate) async fn interrupted() -> Result {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::io)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::io)?;
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Ok(())
}

/// Returns Go's text for the exit status of a program.
pub(crate) fn status_text(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit status {code}"),
        (None, Some(signal)) => format!("signal: {signal}"),
        (None, None) => "unknown status".to_owned(),
    }
}
