//! A member inside another program.

use crate::process::host::Host;
use crate::process::occupancy::Occupancy;
use crate::run::run_hosted;
use anyhow::{Context, anyhow, bail};
use config::command_line::{CommandLineError, Request, parse};
use node::StoreOpener;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread::JoinHandle;
use std::time::Duration;
use storage_engines::Engines;
use tokio::sync::oneshot;

/// The checked settings of a member, from [`configure`].
#[derive(Clone, Debug)]
pub struct Config(pub(crate) config::Config);

// Lets programs use it inside `catch_unwind`. Only the types of callbacks lack these traits, and nothing here changes.
impl std::panic::UnwindSafe for Config {}
impl std::panic::RefUnwindSafe for Config {}

/// Reads etcd's flags. Unlike the server program, it does not read environment variables.
pub fn configure(flags: impl IntoIterator<Item = impl Into<String>>) -> anyhow::Result<Config> {
    configure_with(flags, Engines::built_in())
}

/// Like [`configure`], but `--storage-backend` can name any of these engines.
pub fn configure_with(
    flags: impl IntoIterator<Item = impl Into<String>>,
    engines: Engines,
) -> anyhow::Result<Config> {
    match parse(flags.into_iter().map(Into::into), [], engines) {
        Ok(Request::Run(config)) => Ok(Config(*config)),
        Ok(Request::Print(_)) => bail!("these arguments ask for a text instead of a member"),
        Err(CommandLineError::Usage(error)) => Err(anyhow!("{error}")),
        Err(CommandLineError::Settings(error)) => Err(anyhow!(error)),
    }
}

/// Lets the members in this program preview the files that users import in the console. Call it first in `main`.
///
/// A member never parses such a file itself, but runs the program again with a special argument. In that process, this
/// function parses the file and exits. Otherwise it returns at once. Without this call, a member looks for the same version
/// of `quorate` beside the program and in `PATH`.
pub fn enable_import_previews() {
    #[cfg(feature = "console")]
    gateway::enable_import_previews();
}

/// A member that runs on threads of its own. It catches no signals, and logs with the program's subscriber of
/// `tracing`. Dropping it stops it.
///
/// The methods block. In an asynchronous program, call them with `spawn_blocking`.
pub struct Member {
    ready: Receiver<()>,
    was_ready: bool,
    /// `None` once the member has stopped.
    running: Option<(oneshot::Sender<()>, JoinHandle<anyhow::Result<()>>)>,
}

impl Member {
    /// Starts a member on the storage engine that its settings name. Returns at once, because a member of a cluster
    /// becomes ready only after the others have started.
    pub fn start(config: Config) -> anyhow::Result<Member> {
        Member::spawn(config, None)
    }

    /// Like [`Member::start`], on the caller's storage engine. `open_store` is called with the directory of a store: at
    /// the start, and for each snapshot that the member receives.
    ///
    /// No `quorateutl` can open such a store. For one that it can, add the engine with [`configure_with`] instead.
    pub fn start_on(config: Config, open_store: StoreOpener) -> anyhow::Result<Member> {
        Member::spawn(config, Some(open_store))
    }

    fn spawn(config: Config, open_store: Option<StoreOpener>) -> anyhow::Result<Member> {
        let (stop_sender, stop) = oneshot::channel();
        let (ready_sender, ready) = channel();
        let host = Host {
            process: Occupancy::Shared { stop },
            open_store,
            ready: Some(ready_sender),
            events: Default::default(),
        };
        let thread = std::thread::Builder::new()
            .name("quorate-member".to_owned())
            .spawn(move || run_hosted(config.0, host).map(|_| ()))
            .context("cannot start a thread")?;
        Ok(Member {
            ready,
            was_ready: false,
            running: Some((stop_sender, thread)),
        })
    }

    /// Waits until the member has found a quorum and has begun to serve clients. If the start has failed, returns the
    /// cause. After the time limit, the member keeps trying.
    pub fn wait_until_ready(&mut self, limit: Duration) -> anyhow::Result<()> {
        match self
            .ready
            .recv_timeout(if self.was_ready { Duration::ZERO } else { limit })
        {
            Ok(()) => self.was_ready = true,
            Err(RecvTimeoutError::Timeout) if self.was_ready => {}
            Err(RecvTimeoutError::Timeout) => bail!("the member is not ready after {limit:?}"),
            Err(RecvTimeoutError::Disconnected) => {
                self.join()?;
                bail!("the member has stopped");
            }
        }
        Ok(())
    }

    /// Finishes the requests in progress, hands over the leadership, and closes the files. Returns the cause if the
    /// member had failed.
    pub fn stop(mut self) -> anyhow::Result<()> {
        self.join()
    }

    fn join(&mut self) -> anyhow::Result<()> {
        let Some((stop, thread)) = self.running.take() else {
            return Ok(());
        };
        drop(stop);
        thread.join().map_err(|_| anyhow!("the member panicked"))?
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        // Callers that want the error use `stop`.
        let _ = self.join();
    }
}
