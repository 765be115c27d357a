//! `register`
//!
//! Without a check, the key is written before the command starts, and the command doesn't start if that fails. The key
//! comes back if somebody deletes it. If two instances register the same key, the later one gets it, and the earlier one
//! takes it back when it is free.
//!
//! A signal that stops the command is passed on a second after the key has been deleted, or after `--command-timeout` if
//! the cluster doesn't respond. In a terminal, Ctrl-C reaches both processes at once, so the server stops while it is still
//! listed.

mod check;
mod listing;

use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go::io_error;
use crate::grammar::parse_positive_ttl;
use crate::job::{Event, Job, Received, Signals, Supervisor};
use crate::manual::Page;
use check::Health;
use clap::Args;
use listing::Listing;
use quorate_client::Client;
use rustix::process::{Signal, getpid, kill_process};
use std::ffi::{OsStr, OsString};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::process::Command;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) const PAGES: &[Page] = &[Page {
    path: "register",
    args: &[
        ("KEY", "Key of this instance"),
        ("VALUE", "Its value, such as an address"),
        (
            "[-- COMMAND...]",
            "Command to run. Signals are forwarded to it, and its exit status is returned",
        ),
    ],
    examples: &[
        (
            "Register a server for as long as it runs",
            "quoratectl register services/web/1 10.0.0.1:8080 -- ./server --port 8080",
        ),
        (
            "Register it only while it answers requests",
            "quoratectl register services/web/1 10.0.0.1:8080 --check 'curl -f localhost:8080/health' -- ./server",
        ),
        (
            "Stay registered until Ctrl-C",
            "quoratectl register services/web/1 10.0.0.1:8080",
        ),
    ],
}];

/// Time after which a command that has survived SIGQUIT is registered again. The signal stops nginx, but only makes a
/// JVM print its threads.
const QUIT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Time before the key is deleted if this client disappears, in seconds or with a unit
    #[arg(value_name = "TTL", long, default_value_t = 10, value_parser = parse_positive_ttl)]
    ttl: u32,
    /// Shell command that is run every second. The key exists only while it succeeds within the TTL
    #[arg(value_name = "COMMAND", long)]
    check: Option<OsString>,
    #[arg(skip)]
    of_command: Option<Supervisor>,
    #[arg(skip)]
    of_check: Option<Supervisor>,
}

impl Flags {
    pub(crate) fn fork_supervisors(&mut self) -> io::Result<()> {
        if let [_, _, program, arguments @ ..] = &self.args[..] {
            let mut command = Command::new(program);
            command.args(arguments);
            self.of_command = Some(Supervisor::fork(command)?);
        }
        let check = self.check.as_deref().map(check::command);
        self.of_check = check.map(Supervisor::fork).transpose()?;
        Ok(())
    }
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let [key, value, command @ ..] = &flags.args[..] else {
        return Err(Failure::arguments(
            "register takes a key, a value and an optional command",
        ));
    };
    // An empty shell variable must not turn the command into the value.
    let after_dashes = std::env::args_os().skip_while(|arg| arg != "--").skip(1).count();
    if flags.args.len() == after_dashes + 1 {
        return Err(Failure::arguments(
            "register needs both a key and a value before --",
        ));
    }
    // A shell would report success for it.
    if flags
        .check
        .is_some_and(|line| line.as_bytes().trim_ascii().is_empty())
    {
        return Err(Failure::arguments("--check needs a command"));
    }
    let ttl = Duration::from_secs(flags.ttl.into());
    let client = Client::from(context.client().await?).with_ttl(ttl);
    let mut signals = Signals::catch().map_err(Failure::io)?;
    let mut listing = Listing::new(client, key.as_bytes(), value.as_bytes(), context.timeout);
    let mut check = flags.of_check.map(Job::new).transpose().map_err(Failure::io)?;
    let mut job = flags.of_command.map(Job::new).transpose().map_err(Failure::io)?;
    let begin = async {
        match check {
            Some(_) => listing.check_permission().await,
            None => listing.add().await,
        }
    };
    tokio::select! {
        result = begin => result?,
        _ = signals.next() => {
            return Err(signals.attribute(Failure::interrupted("interrupted before the key was registered")));
        }
    }

    let (publisher, health) = watch::channel(None);
    let mut instance = Instance {
        listing,
        health: check.is_some().then_some(health),
    };
    let checks = async {
        match &mut check {
            Some(check) => check::repeat(check, ttl, &publisher).await,
            None => std::future::pending().await,
        }
    };
    let life = async {
        let result = match job.as_mut().zip(command.first()) {
            Some((job, program)) => instance.run(job, program, &mut signals).await,
            None => tokio::select! {
                never = check::follow(&mut instance.listing, &mut instance.health) => match never {},
                _ = signals.next() => Ok(()),
            },
        };
        instance.listing.remove().await;
        match job.as_ref().is_some_and(Job::was_interrupted) {
            true => result.map_err(|failure| signals.attribute(failure)),
            false => result,
        }
    };
    let mut life = std::pin::pin!(life);
    let failure = tokio::select! {
        biased;
        result = &mut life => return result,
        failure = checks => failure,
    };
    // The instance could never be listed again. It stops in the usual way, so that a service manager can restart it.
    _ = kill_process(getpid(), Signal::TERM);
    _ = life.await;
    Err(failure)
}

struct Instance {
    listing: Listing,
    health: Option<Health>,
}

/// Whether the key should exist.
#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Serving,
    /// Not until this time, because the command may be stopping.
    Quitting(Instant),
    Stopping,
}

impl Instance {
    /// Runs the job until it is gone, and ends with the status that a shell would give its command.
    async fn run(&mut self, job: &mut Job, program: &OsStr, signals: &mut Signals) -> Result {
        signals.catch_others().map_err(Failure::io)?;
        job.start(&[]).await.map_err(|error| {
            let code = if error.kind() == ErrorKind::NotFound {
                127
            } else {
                126
            };
            let message = format!("cannot run {}: {}", program.display(), io_error(&error));
            Failure::with_code(code, message)
        })?;
        let mut phase = Phase::Serving;
        // Signals that wait for the removal of the key.
        let mut held: Vec<Received> = Vec::new();
        loop {
            tokio::select! {
                event = job.next() => match event {
                    Event::Exited | Event::Overdue => phase = Phase::Stopping,
                    Event::Stuck => {
                        print_error!("Warning: processes of the command cannot be stopped.");
                        break;
                    }
                    Event::Gone => break,
                },
                received = signals.next() => {
                    if received.is_stop() {
                        phase = Phase::Stopping;
                    } else if received.signal != Signal::QUIT {
                        job.signal(received);
                        continue;
                    } else if phase != Phase::Stopping {
                        phase = Phase::Quitting(Instant::now() + QUIT_TIMEOUT);
                    }
                    if !held.contains(&received) {
                        held.push(received);
                    }
                }
                () = self.maintain(phase, !held.is_empty()) => held.drain(..).for_each(|held| job.signal(held)),
            }
        }
        match job.shell_code() {
            0 => Ok(()),
            code => Err(Failure::silent(code)),
        }
    }

    /// Adds and removes the key as the phase demands. Returns only if a signal is held, when that can be passed on.
    async fn maintain(&mut self, phase: Phase, holds_signal: bool) {
        if holds_signal {
            return self.listing.drain().await;
        }
        match phase {
            Phase::Serving => {}
            Phase::Quitting(until) => tokio::time::sleep_until(until).await,
            Phase::Stopping => {
                self.listing.remove().await;
                return std::future::pending().await;
            }
        }
        match check::follow(&mut self.listing, &mut self.health).await {}
    }
}
