//! Signals that stop the process, and those that must not.

use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};
use tokio::signal::unix::{Signal, SignalKind, signal};

/// Whether no [`Signals`] exist yet.
static IS_STARTING: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(AtomicBool::new(true)));

/// Lets SIGINT and SIGTERM end process 1 until `Signals::catch` is called. The kernel does not apply their default
/// action to the first process of a container. The handler exits by itself, so it also works while the start is blocked.
pub fn exit_on_signal_as_init() -> std::io::Result<()> {
    if std::process::id() == 1 {
        for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
            signal_hook::flag::register_conditional_shutdown(signal, 0, Arc::clone(&IS_STARTING))?;
        }
    }
    Ok(())
}

/// Keeps the signals of logrotate scripts from ending the process. Logs and certificates follow their files without them.
pub fn ignore_reload_signals() -> std::io::Result<()> {
    use signal_hook::consts::{SIGHUP, SIGUSR1, SIGUSR2};
    for signal in [SIGHUP, SIGUSR1, SIGUSR2] {
        signal_hook::flag::register(signal, Arc::default())?;
    }
    Ok(())
}

/// Lets SIGINT and SIGTERM end the process at once again, until the next [`Signals::catch`].
pub(crate) fn release() -> std::io::Result<()> {
    static IS_REGISTERED: AtomicBool = AtomicBool::new(false);
    if std::process::id() != 1 && !IS_REGISTERED.swap(true, Ordering::SeqCst) {
        for signal in [signal_hook::consts::SIGINT, signal_hook::consts::SIGTERM] {
            signal_hook::flag::register_conditional_default(signal, Arc::clone(&IS_STARTING))?;
        }
    }
    IS_STARTING.store(true, Ordering::SeqCst);
    Ok(())
}

/// Receiver of SIGINT and SIGTERM.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
}

impl Signals {
    /// Starts catching the signals. Until the member is ready, ending the process at once is correct.
    pub(crate) fn catch() -> std::io::Result<Signals> {
        let signals = Signals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
        };
        IS_STARTING.store(false, Ordering::SeqCst);
        Ok(signals)
    }

    /// Waits for a signal and returns its number.
    pub(crate) async fn next(&mut self) -> i32 {
        tokio::select! {
            _ = self.interrupt.recv() => SignalKind::interrupt().as_raw_value(),
            _ = self.terminate.recv() => SignalKind::terminate().as_raw_value(),
        }
    }
}

/// Returns the name of a signal for log messages.
pub(crate) fn name(signal: i32) -> &'static str {
    if signal == SignalKind::interrupt().as_raw_value() {
        "interrupt"
    } else {
        "terminated"
    }
}

/// Terminates the process with the signal that it received, so that its parent sees a requested stop instead of a
/// failure; systemd counts exit status 143 as a failure. The init process of a container is not terminated by signals
/// and exits with success (etcd pkg/osutil/interrupt_unix.go).
pub(crate) fn reraise(signal: i32) -> ExitCode {
    if std::process::id() == 1 {
        return ExitCode::SUCCESS;
    }
    let _ = signal_hook::low_level::emulate_default_handler(signal);
    // Reached only if the signal is unknown. Shells report this status for a process that was terminated by a signal.
    ExitCode::from(128u8.saturating_add(signal as u8))
}

/// Like [`reraise`], but never returns. Runs no destructors and no exit handlers: those of RocksDB wait for its compactions.
pub(crate) fn exit(signal: i32) -> ! {
    telemetry::logging::flush();
    // The build that scripts/release trains writes its counters in an exit handler.
    if option_env!("QUORATE_TRAINING").is_some() {
        std::process::exit(0);
    }
    let status = if reraise(signal) == ExitCode::SUCCESS {
        0
    } else {
        128 + signal
    };
    signal_hook::low_level::exit(status)
}
