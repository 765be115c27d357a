//! The signals that are passed on to a job.

use rustix::process::Signal;
use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH};
use signal_hook::iterator::{Handle, SignalsInfo, exfiltrator::WithRawSiginfo};
use std::io;
use tokio::sync::mpsc;

/// Linux's mark on a signal that no process has sent.
const SI_KERNEL: i32 = 0x80;

/// A signal that has arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Received {
    pub signal: Signal,
    /// Whether the terminal has sent it to the whole process group.
    pub is_typed: bool,
}

impl Received {
    /// Returns whether the signal asks every program to end. Servers give the others meanings of their own.
    pub(crate) fn is_stop(self) -> bool {
        [Signal::INT, Signal::TERM].contains(&self.signal)
    }
}

/// Catches SIGINT and SIGTERM, and hands them to `deliver` on another thread.
pub(super) fn catch(deliver: impl Fn(Received) + Send + 'static) -> io::Result<Handle> {
    let mut signals = SignalsInfo::<WithRawSiginfo>::new([SIGINT, SIGTERM])?;
    let handle = signals.handle();
    std::thread::Builder::new().spawn(move || {
        for info in &mut signals {
            // A terminal that hangs up tells only the leader of its session.
            let is_typed = info.si_code == SI_KERNEL && ![SIGHUP, SIGALRM].contains(&info.si_signo);
            if let Some(signal) = Signal::from_named_raw(info.si_signo) {
                deliver(Received { signal, is_typed });
            }
        }
    })?;
    Ok(handle)
}

/// Also catches the signals that only matter to a command.
pub(super) fn catch_others(handle: &Handle) -> io::Result<()> {
    [SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2, SIGALRM, SIGWINCH]
        .into_iter()
        .try_for_each(|signal| handle.add_signal(signal))
}

/// The signals of this program. None is lost while nobody waits for it.
pub(crate) struct Signals {
    handle: Handle,
    received: mpsc::UnboundedReceiver<Received>,
    was_typed: bool,
}

impl Signals {
    /// Catches SIGINT and SIGTERM.
    pub(crate) fn catch() -> io::Result<Signals> {
        let (sender, received) = mpsc::unbounded_channel();
        Ok(Signals {
            handle: catch(move |signal| _ = sender.send(signal))?,
            received,
            was_typed: false,
        })
    }

    /// Catches all signals that are passed on to a job.
    pub(crate) fn catch_others(&self) -> io::Result<()> {
        catch_others(&self.handle)
    }

    /// Waits for a signal. Safe to cancel.
    pub(crate) async fn next(&mut self) -> Received {
        let Some(received) = self.received.recv().await else {
            return std::future::pending().await;
        };
        self.was_typed |= received.is_typed;
        received
    }

    /// Returns whether any signal came from the terminal.
    pub(crate) fn was_typed(mut self) -> bool {
        self.was_typed || std::iter::from_fn(|| self.received.try_recv().ok()).any(|late| late.is_typed)
    }
}
