//! `register`

use super::job::Job;
use crate::context::Context;
use crate::exit::{Failure, Result};
use crate::go::io_error;
use crate::manual::Page;
use clap::Args;
use quorate_client::{Client, Error, RegistrationState, Updates};
use rustix::process::Signal;
use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH};
use signal_hook::iterator::{Handle, SignalsInfo, exfiltrator::WithRawSiginfo};
use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::ExitStatusExt;
use std::process::Command;
use std::time::Duration;
use tokio::sync::mpsc;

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
            "Stay registered until Ctrl-C",
            "quoratectl register services/web/1 10.0.0.1:8080",
        ),
    ],
}];

/// Linux's mark on a signal that no process has sent.
const SI_KERNEL: i32 = 0x80;

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    /// Seconds before the key is deleted if this client disappears
    #[arg(value_name = "SECONDS", long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..))]
    ttl: u32,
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
    let raw = context
        .client_without_timeout()
        .await?
        .with_timeout(Some(context.timeout));
    let client = Client::from(raw).with_ttl(Duration::from_secs(flags.ttl.into()));
    let mut signals = Signals::catch()?;
    let registering =
        tokio::time::timeout(context.timeout, client.register(key.as_bytes(), value.as_bytes()));
    let registration = tokio::select! {
        registration = registering => registration.or(Err(client::Error::Timeout))?.map_err(failure)?,
        _ = signals.received.recv() => return Err(Failure::interrupted("interrupted before the key was registered")),
    };
    tokio::spawn(report(key.display().to_string(), registration.updates()));
    let result = match command.split_first() {
        Some((program, arguments)) => supervise(program, arguments, &mut signals).await,
        None => {
            signals.received.recv().await;
            Ok(())
        }
    };
    if let Err(error) = registration.deregister().await {
        print_error!("Warning: the key stays until its TTL runs out, because {error}");
    }
    // A shell ends its script only if Ctrl-C has killed the program that it waits for.
    let was_typed = signals.was_typed || signals.received.try_recv().is_ok_and(|(_, is_typed)| is_typed);
    if was_typed && result == Err(Failure::silent(128 + SIGINT as u8)) {
        _ = signal_hook::low_level::emulate_default_handler(SIGINT);
    }
    result
}

/// Keeps the server's words, for which there is advice.
fn failure(error: Error) -> Failure {
    match error {
        Error::PermissionDenied => Failure::error(model::Rejection::PermissionDenied.message()),
        Error::Unauthenticated(message) => Failure::error(message),
        error => Failure::error(error),
    }
}

/// Writes to standard error, because standard output belongs to the command.
async fn report(key: String, mut states: Updates<RegistrationState>) {
    while let Some(state) = states.next().await {
        print_error!("{key}: {state}");
    }
}

/// Runs a command, and ends with the status that a shell would give it.
async fn supervise(program: &OsString, arguments: &[OsString], signals: &mut Signals) -> Result {
    let mut command = Command::new(program);
    command.args(arguments);
    let mut job = Job::start(command).map_err(|error| {
        let code = if error.kind() == ErrorKind::NotFound {
            127
        } else {
            126
        };
        Failure::with_code(
            code,
            format!("cannot run {}: {}", program.display(), io_error(&error)),
        )
    })?;
    // Only now, so that the command inherits what `nohup` has set.
    for signal in [SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM, SIGWINCH] {
        signals.handle.add_signal(signal).map_err(Failure::io)?;
    }
    let status = loop {
        tokio::select! {
            status = job.wait() => break status,
            // A second Ctrl-C makes many servers quit hard.
            Some((signal, is_typed)) = signals.received.recv() => {
                if !(is_typed && job.shares_process_group()) {
                    job.signal(signal);
                }
                signals.was_typed |= is_typed;
            }
        }
    };
    match status.code().unwrap_or(128 + status.signal().unwrap_or(0)) {
        0 => Ok(()),
        code => Err(Failure::silent(code as u8)),
    }
}

struct Signals {
    handle: Handle,
    /// With whether the terminal has sent it to the whole process group.
    received: mpsc::UnboundedReceiver<(Signal, bool)>,
    was_typed: bool,
}

impl Signals {
    fn catch() -> Result<Signals> {
        let mut signals = SignalsInfo::<WithRawSiginfo>::new([SIGINT, SIGTERM]).map_err(Failure::io)?;
        let (handle, (sender, received)) = (signals.handle(), mpsc::unbounded_channel());
        std::thread::spawn(move || {
            for info in &mut signals {
                let is_typed = info.si_code == SI_KERNEL && info.si_signo != SIGHUP;
                _ = Signal::from_named_raw(info.si_signo).map(|signal| sender.send((signal, is_typed)));
            }
        });
        Ok(Signals {
            handle,
            received,
            was_typed: false,
        })
    }
}
