//! `watch`: one watch, or with -i any number, requested on standard input.

use super::txn::words;
use super::watch_args::{Sources, WatchArgs, resolve};
use crate::command::args::{key_range, to_bytes};
use crate::command::child_input;
use crate::context::{Context, revision};
use crate::exit::{Failure, Result};
use crate::go::quote;
use crate::grammar::parse_int;
use crate::manual::Page;
use crate::print::{Printer, Report};
use bytes::Bytes;
use clap::{Args, FromArgMatches};
use rpc_client::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use rpc_client::{Client, Watcher, kv};
use std::convert::Infallible;
use std::ffi::OsString;
use std::io::BufRead;
use std::os::unix::ffi::OsStringExt;
use std::time::Duration;
use tokio::process;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

/// How often a watch without a connection looks for the cause.
const TLS_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "watch",
    args: &[
        (
            "[KEY]",
            "Key to watch, or first key of a range [env: ETCDCTL_WATCH_KEY]",
        ),
        (
            "[RANGE_END]",
            "End of the range (exclusive) [env: ETCDCTL_WATCH_RANGE_END]",
        ),
        (
            "[-- COMMAND]...",
            "Command to run for each event. The ETCD_WATCH_* variables describe the event",
        ),
    ],
    examples: &[
        ("Print all changes under jobs/", "quoratectl watch --prefix jobs/"),
        (
            "Run a command for each change",
            "quoratectl watch config/app -- sh -c 'echo $ETCD_WATCH_EVENT_TYPE $ETCD_WATCH_VALUE'",
        ),
        (
            "Print all changes since revision 100",
            "quoratectl watch --prefix --rev=100 ''",
        ),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    args: Vec<OsString>,
    #[arg(last = true)]
    command: Vec<OsString>,
    /// Read commands from standard input: watch KEY, progress
    #[arg(short, long)]
    interactive: bool,
    /// Watch all keys that start with KEY
    #[arg(long)]
    prefix: bool,
    /// Revision to start at, 0 for the next change
    #[arg(value_name = "REVISION", long, default_value_t = 0, value_parser = parse_int)]
    rev: i64,
    /// Print the previous value as well
    #[arg(long)]
    prev_kv: bool,
    /// Receive periodic progress notifications
    #[arg(long)]
    progress_notify: bool,
    /// Forward standard input to the command
    #[arg(long)]
    stdin: bool,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> Result {
    let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let env = (variable("ETCDCTL_WATCH_KEY"), variable("ETCDCTL_WATCH_RANGE_END"));
    if let (None, Some(range_end)) = &env {
        let message = format!(
            "ETCDCTL_WATCH_KEY is empty but got ETCDCTL_WATCH_RANGE_END={}",
            quote(range_end.as_encoded_bytes())
        );
        return Err(Failure::arguments(message));
    }
    if flags.interactive {
        return interactive(context, env).await;
    }
    // The parser does not report a separator with nothing after it.
    let separated = std::env::args_os().any(|arg| arg == "--");
    let target = resolve(flags.sources(separated, env))?;
    let request = flags.request(&target)?;
    let client = context
        .client_without_timeout()
        .await
        .map_err(Failure::into_connection)?;
    if !flags.stdin && !target.command.is_empty() {
        child_input::warn_of_loss().await;
    }
    let watcher = client.watch(request);
    let (connected, is_connected) = watch::channel(false);
    tokio::select! {
        ended = follow(watcher, context.printer, target.command, flags.stdin, None, connected) => ended?,
        never = warn_of_tls_errors(context, &client, is_connected) => match never {},
    }
    Err(Failure::interrupted("watch is canceled by the server"))
}

/// Warns once for each interruption that TLS causes. A watch tries again forever, so no error would tell the user.
async fn warn_of_tls_errors(
    context: &Context,
    client: &Client,
    mut is_connected: watch::Receiver<bool>,
) -> Infallible {
    while is_connected.wait_for(|is_connected| !is_connected).await.is_ok() {
        tokio::time::sleep(TLS_CHECK_INTERVAL).await;
        if *is_connected.borrow() {
            continue;
        }
        if let Some(advice) = crate::advice::of_tls(context, client, TLS_CHECK_INTERVAL).await {
            print_error!("Warning: {advice}");
            _ = is_connected.wait_for(|is_connected| *is_connected).await;
        }
    }
    std::future::pending().await
}

type Environment = (Option<OsString>, Option<OsString>);

impl Flags {
    fn sources(&self, separated: bool, (env_key, env_range_end): Environment) -> Sources {
        Sources {
            args: self.args.clone(),
            command: separated.then(|| self.command.clone()),
            env_key,
            env_range_end,
        }
    }

    fn request(&self, target: &WatchArgs) -> Result<WatchCreateRequest> {
        if self.prefix && target.range_end.is_some() {
            return Err(Failure::arguments(
                "`range_end` and `--prefix` are mutually exclusive",
            ));
        }
        let (key, range_end) = match &target.range_end {
            Some(end) => (to_bytes(&target.key), to_bytes(end)),
            None => key_range(&target.key, None, self.prefix, false)?,
        };
        Ok(WatchCreateRequest {
            key,
            range_end,
            start_revision: self.rev,
            prev_kv: self.prev_kv,
            progress_notify: self.progress_notify,
            ..Default::default()
        })
    }
}

/// Prints responses until the server cancels the watch.
async fn follow(
    mut watcher: Watcher,
    printer: Printer,
    command: Vec<OsString>,
    passes_input: bool,
    mut progress_requests: Option<mpsc::Receiver<()>>,
    connected: watch::Sender<bool>,
) -> Result {
    loop {
        let next = tokio::select! {
            next = watcher.next_or_interruption() => next,
            Some(()) = async {
                match &mut progress_requests {
                    Some(progress_requests) => progress_requests.recv().await,
                    None => std::future::pending().await,
                }
            } => {
                watcher.request_progress().await;
                continue;
            }
        };
        match next {
            Ok(None) => _ = connected.send_replace(false),
            Ok(Some(response)) if response.created => _ = connected.send_replace(true),
            Ok(Some(response)) => {
                if response.events.is_empty() {
                    printer.say(format!("progress notify: {}", revision(&response.header)))?;
                }
                printer.print(&Report::Watch(&response))?;
                if !command.is_empty() {
                    run_for_events(&command, passes_input, &response).await?;
                }
            }
            Err(error) => {
                print_error!("watch was canceled ({error})");
                if let rpc_client::Error::WatchEnded(response) = error {
                    printer.print(&Report::Watch(&response))?;
                }
                return Ok(());
            }
        }
    }
}

async fn run_for_events(command: &[OsString], passes_input: bool, response: &WatchResponse) -> Result {
    for event in &response.events {
        let event = kv::event(event)?;
        let status = process::Command::new(&command[0])
            .args(&command[1..])
            .stdin(child_input::stdio(passes_input))
            .env("ETCD_WATCH_REVISION", revision(&response.header).to_string())
            .env(
                "ETCD_WATCH_EVENT_TYPE",
                quote(event.kind.as_str_name().as_bytes()),
            )
            .env("ETCD_WATCH_KEY", quote(&event.kv.key))
            .env("ETCD_WATCH_VALUE", quote(&event.kv.value))
            .status()
            .await;
        let problem = match status {
            Ok(status) if status.success() => continue,
            Ok(status) => crate::command::coordination::lock::status_text(status),
            Err(error) => error.to_string(),
        };
        let words: Vec<_> = command
            .iter()
            .map(|word| quote(word.as_encoded_bytes()))
            .collect();
        print_error!("command [{}] error ({problem})", words.join(" "));
        return Err(Failure::silent(1));
    }
    Ok(())
}

async fn interactive(context: &Context, env: Environment) -> Result {
    let client = context
        .client_without_timeout()
        .await
        .map_err(Failure::into_connection)?;
    // Without a watch, there is nothing to warn about. All watches share one stream, so any of them can report its state.
    let (connected, is_connected) = watch::channel(true);
    let mut warnings = std::pin::pin!(warn_of_tls_errors(context, &client, is_connected));
    let mut lines = lines();
    let mut watches = JoinSet::new();
    let mut progress_senders: Vec<mpsc::Sender<()>> = Vec::new();
    loop {
        let line = tokio::select! {
            line = lines.recv() => line,
            never = &mut warnings => match never {},
            // The program ends only on a failure. A watch that the server canceled has printed a message.
            Some(Ok(Err(failure))) = watches.join_next() => return Err(failure),
        };
        let Some(line) = line else {
            return Err(Failure::input("error reading watch request line: EOF"));
        };
        let mut words = words(&String::from_utf8_lossy(&line))?;
        if let Some(command) = words.first_mut() {
            command.make_ascii_lowercase();
        }
        let text = String::from_utf8_lossy(&line);
        match words.first().map(Vec::as_slice) {
            None => print_error!("Invalid command: {text} (watch and progress supported)"),
            Some(b"watch") if words.len() < 2 && env.0.is_none() => {
                print_error!("Invalid command {text} (command type or key is not provided)");
            }
            Some(b"watch") => {
                let (watcher, command) = match start(&client, &words, env.clone())? {
                    Ok(started) => started,
                    Err(reason) => {
                        print_error!("Invalid command {text} ({reason})");
                        continue;
                    }
                };
                let (progress_sender, progress_requests) = mpsc::channel(16);
                progress_senders.push(progress_sender);
                watches.spawn(follow(
                    watcher,
                    context.printer,
                    command,
                    false,
                    Some(progress_requests),
                    connected.clone(),
                ));
            }
            Some(b"progress") => {
                progress_senders.retain(|progress_sender| !progress_sender.is_closed());
                for progress_sender in &progress_senders {
                    // If the queue is full, a report is on its way already.
                    _ = progress_sender.try_send(());
                }
            }
            Some(_) => print_error!("Invalid command {text} (only support watch)"),
        }
    }
}

/// Starts a watch that was requested on a line. The inner error is for the user, who can try again.
fn start(
    client: &Client,
    words: &[Vec<u8>],
    env: Environment,
) -> Result<std::result::Result<(Watcher, Vec<OsString>), String>> {
    let words: Vec<OsString> = words.iter().cloned().map(OsString::from_vec).collect();
    let separated = words.iter().any(|word| word == "--");
    let grammar = crate::grammar::adapt(Flags::augment_args(clap::Command::new("watch")));
    let flags = grammar
        .try_get_matches_from(&words)
        .and_then(|matches| Flags::from_arg_matches(&matches))
        .map_err(|error| Failure::arguments(error.to_string().trim_start_matches("error: ").trim_end()))?;
    let target = resolve(flags.sources(separated, env))?;
    match flags.request(&target) {
        Ok(request) => Ok(Ok((client.watch(request), target.command))),
        Err(failure) => Ok(Err(failure.message().to_owned())),
    }
}

/// Returns the lines of standard input. A separate thread reads them, because such a read cannot be interrupted.
fn lines() -> mpsc::Receiver<Bytes> {
    let (sender, receiver) = mpsc::channel(16);
    std::thread::spawn(move || {
        let mut stdin = std::io::stdin().lock();
        loop {
            let mut line = Vec::new();
            match stdin.read_until(b'\n', &mut line) {
                Ok(_) if line.pop() == Some(b'\n') => {}
                _ => return,
            }
            if sender.blocking_send(line.into()).is_err() {
                return;
            }
        }
    });
    receiver
}
