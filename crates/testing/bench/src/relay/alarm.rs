//! Timer with a precision of microseconds. The timeout of epoll has whole milliseconds.

use super::kernel;
use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use rustix::time::{Itimerspec, TimerfdClockId, TimerfdFlags, TimerfdTimerFlags, Timespec};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

/// Limit of the estimated latency of a wake-up, and so of the time by which bytes can arrive too early.
const LATENCY_MAX: Duration = Duration::from_micros(150);

/// A timer that expires early by the usual latency of a wake-up. An idle virtual core needs tens of microseconds.
pub(super) struct Alarm {
    timer: OwnedFd,
    /// Due time for which the timer runs, and the time at which it expires.
    armed: Option<(Duration, Duration)>,
    latency: Duration,
}

impl Alarm {
    pub(super) fn new(registry: &Registry, token: Token) -> io::Result<Alarm> {
        let timer = rustix::time::timerfd_create(TimerfdClockId::Monotonic, TimerfdFlags::CLOEXEC)?;
        registry.register(&mut SourceFd(&timer.as_raw_fd()), token, Interest::READABLE)?;
        Ok(Alarm {
            timer,
            armed: None,
            latency: Duration::ZERO,
        })
    }

    /// Wakes the thread at this time of [`kernel::now`].
    pub(super) fn set(&mut self, due: Option<Duration>) -> io::Result<()> {
        let Some(due) = due.filter(|due| self.armed.is_none_or(|(armed, _)| armed != *due)) else {
            return Ok(());
        };
        let expiry = due.saturating_sub(self.latency).max(kernel::now());
        let setting = Itimerspec {
            it_interval: Timespec::default(),
            it_value: expiry.try_into().map_err(io::Error::other)?,
        };
        rustix::time::timerfd_settime(&self.timer, TimerfdTimerFlags::ABSTIME, &setting)?;
        self.armed = Some((due, expiry));
        Ok(())
    }

    /// Updates the moving average of the latency.
    pub(super) fn on_expiry(&mut self) {
        if let Some((_, expiry)) = self.armed.take() {
            let sample = kernel::now().saturating_sub(expiry).min(LATENCY_MAX);
            self.latency = (self.latency * 7 + sample) / 8;
        }
    }

    /// Returns the time up to which work must be done now, because another wake-up would be too late for it.
    pub(super) fn horizon(&self) -> Duration {
        kernel::now() + self.latency
    }
}
