//! Shutdown after a command or a signal: stops the members, restores the terminal and deletes temporary data.

use crate::cluster::Cluster;
use crate::directory::Directory;
use crate::output::print_error;
use rustix::termios::{OptionalActions, Termios, tcgetattr, tcsetattr};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::runtime::{Handle, Runtime};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Mutex;

/// Shutdown of the run. Happens once, on the main thread or in the task that handles signals.
pub(crate) struct Shutdown {
    shared: Arc<Shared>,
    runtime: Handle,
}

struct Shared {
    directory: Directory,
    cluster: OnceLock<Arc<Cluster>>,
    /// Settings of the terminal before the prompt changed them.
    terminal: Option<Termios>,
    /// Whether Ctrl-C is meant for the process in the foreground, and not for the cluster.
    ignores_interrupt: AtomicBool,
    signalled: AtomicBool,
    is_done: Mutex<bool>,
}

impl Shutdown {
    /// Installs handlers for the signals that end a process.
    pub(crate) fn watch(runtime: &Runtime, directory: Directory) -> Result<Shutdown, String> {
        let shared = Arc::new(Shared {
            directory,
            cluster: OnceLock::new(),
            terminal: tcgetattr(std::io::stdin()).ok(),
            ignores_interrupt: AtomicBool::new(false),
            signalled: AtomicBool::new(false),
            is_done: Mutex::new(false),
        });
        let _runtime = runtime.enter();
        for kind in [
            SignalKind::interrupt(),
            SignalKind::terminate(),
            SignalKind::hangup(),
        ] {
            let mut signals = signal(kind).map_err(|error| format!("cannot catch signals: {error}"))?;
            let shared = shared.clone();
            runtime.spawn(async move {
                while signals.recv().await.is_some() {
                    let is_ignored =
                        kind == SignalKind::interrupt() && shared.ignores_interrupt.load(Ordering::Relaxed);
                    if !is_ignored {
                        shared.exit(kind.as_raw_value()).await;
                    }
                }
            });
        }
        Ok(Shutdown {
            shared,
            runtime: runtime.handle().clone(),
        })
    }

    /// Returns the data directory.
    pub(crate) fn directory(&self) -> &Directory {
        &self.shared.directory
    }

    /// Sets the cluster to stop. Called once.
    pub(crate) fn set_cluster(&self, cluster: &Arc<Cluster>) {
        _ = self.shared.cluster.set(cluster.clone());
    }

    /// Ignores Ctrl-C from now on, because it is meant for the process in the foreground.
    pub(crate) fn ignore_interrupt(&self) {
        self.shared.ignores_interrupt.store(true, Ordering::Relaxed);
    }

    /// Shuts down. Does not return after a signal, because the task that handles it exits the process.
    pub(crate) fn end(&self) {
        self.runtime.block_on(async {
            self.shared.end().await;
            if self.shared.signalled.load(Ordering::SeqCst) {
                std::future::pending::<()>().await;
            }
        });
    }
}

/// Shuts down if the main thread panics.
impl Drop for Shutdown {
    fn drop(&mut self) {
        self.end();
    }
}

impl Shared {
    async fn end(&self) {
        let mut is_done = self.is_done.lock().await;
        if std::mem::replace(&mut *is_done, true) {
            return;
        }
        if let Some(cluster) = self.cluster.get() {
            cluster.stop();
        }
        if let Err(error) = self.directory.end() {
            print_error!("Cannot delete {}: {error}", self.directory.path().display());
        }
    }

    async fn exit(&self, signal: i32) {
        self.signalled.store(true, Ordering::SeqCst);
        self.end().await;
        if let Some(terminal) = &self.terminal {
            _ = tcsetattr(std::io::stdin(), OptionalActions::Now, terminal);
            // Ends the line that contains the prompt.
            print_error!("");
        }
        // The exit code that a shell reports for a process that a signal ended.
        std::process::exit(128 + signal);
    }
}
