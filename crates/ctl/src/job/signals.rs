//! The signals that are passed on to a job.

use crate::exit::{Cause, Failure};
use rustix::process::{Signal, getpid};
use signal_hook::consts::{SIGALRM, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2, SIGWINCH};
use signal_hook::iterator::{Handle, SignalsInfo, exfiltrator::WithRawSiginfo};
use std::io;
use tokio::sync::mpsc;

/// Linux's mark on a signal that no process has sent.
const SI_KERNEL: i32 = 0x80;

/// A signal that has arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Received {
    pub(crate) signal: Signal,
    /// Whether the terminal has sent it to the whole process group.
    pub(crate) is_typed: bool,
}

impl Received {
    /// See [`is_stop`].
    pub(crate) fn is_stop(self) -> bool {
        is_stop(self.signal)
    }

    fn is_ctrl_c(self) -> bool {
        self.is_typed && self.signal == Signal::INT
    }
}

/// Returns whether a signal asks every program to end. Servers give the others meanings of their own.
pub(super) fn is_stop(signal: Signal) -> bool {
    [Signal::INT, Signal::TERM].contains(&signal)
}

/// Catches SIGINT and SIGTERM, and hands them to `deliver` on another thread, with the process ID of their sender.
pub(super) fn catch(deliver: impl Fn(Received, i32) + Send + 'static) -> io::Result<Handle> {
    let mut signals = SignalsInfo::<WithRawSiginfo>::new([SIGINT, SIGTERM])?;
    let handle = signals.handle();
    std::thread::Builder::new().spawn(move || {
        unblock_all();
        for info in &mut signals {
            // A terminal that hangs up tells only the leader of its session.
            let is_typed = info.si_code == SI_KERNEL && ![SIGHUP, SIGALRM].contains(&info.si_signo);
            if let Some(signal) = Signal::from_named_raw(info.si_signo) {
                // SAFETY: the field is a number within an initialized structure, whatever the kind of signal.
                deliver(Received { signal, is_typed }, unsafe { info.si_pid() });
            }
        }
    })?;
    Ok(handle)
}

/// Lets this thread receive the signals that the program's parent has left blocked. One thread is enough for the whole
/// process, and the command still inherits the mask that it would have had without this program.
fn unblock_all() {
    let mut none = std::mem::MaybeUninit::uninit();
    // SAFETY: the first call initializes the set, and the second only reads it.
    unsafe {
        libc::sigemptyset(none.as_mut_ptr());
        libc::pthread_sigmask(libc::SIG_SETMASK, none.as_ptr(), std::ptr::null_mut());
    }
}

/// Ends this program by SIGINT. A shell ends its script or loop only if Ctrl-C has killed the program that it waits for.
pub(crate) fn die_of_ctrl_c() {
    // The kernel does not let PID 1 kill itself, and signal-hook would then abort.
    if !getpid().is_init() {
        _ = signal_hook::low_level::emulate_default_handler(SIGINT);
    }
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
    had_ctrl_c: bool,
}

impl Signals {
    /// Catches SIGINT and SIGTERM.
    pub(crate) fn catch() -> io::Result<Signals> {
        let (sender, received) = mpsc::unbounded_channel();
        Ok(Signals {
            handle: catch(move |signal, _| _ = sender.send(signal))?,
            received,
            had_ctrl_c: false,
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
        self.had_ctrl_c |= received.is_ctrl_c();
        received
    }

    /// Takes a failure that Ctrl-C can cause. If that was typed, the program will [die of it](die_of_ctrl_c).
    pub(crate) fn attribute(&mut self, failure: Failure) -> Failure {
        let mut late = std::iter::from_fn(|| self.received.try_recv().ok());
        match self.had_ctrl_c || late.any(Received::is_ctrl_c) {
            true => failure.because(Cause::CtrlC),
            false => failure,
        }
    }
}
