//! Source of time and randomness. Nothing else in a node reads a clock or a random number generator.

use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Clocks and random numbers: the system's in production, simulated ones in the simulator.
pub trait Environment: Send + Sync + 'static {
    /// Returns monotonic time, used by raft ticks, leases, the watch hub and measurements. Request timeouts use tokio's
    /// clock instead.
    fn now(&self) -> Instant;

    /// Returns the time since the Unix epoch, for ids that must not repeat across restarts and for JWTs.
    fn time_of_day(&self) -> Duration;

    /// Returns the total time for which the machine was suspended. [`Environment::now`] does not count it.
    fn suspended(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns unpredictable bits.
    fn random(&self) -> u128;
}

/// The system's clocks and random numbers.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemEnvironment;

impl Environment for SystemEnvironment {
    #[expect(
        clippy::disallowed_methods,
        reason = "time enters the node here, everything below takes it as an argument"
    )]
    fn now(&self) -> Instant {
        Instant::now()
    }

    /// Returns zero if the clock is set before 1970.
    #[expect(
        clippy::disallowed_methods,
        reason = "time enters the node here, everything below takes it as an argument"
    )]
    fn time_of_day(&self) -> Duration {
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
    }

    #[cfg(target_os = "linux")]
    fn suspended(&self) -> Duration {
        use rustix::time::{ClockId, clock_gettime};
        let read = |clock: ClockId| Duration::try_from(clock_gettime(clock)).unwrap_or_default();
        // In this order, a delay between the two calls is not taken for a suspension.
        read(ClockId::Boottime).saturating_sub(read(ClockId::Monotonic))
    }

    fn random(&self) -> u128 {
        rand::random()
    }
}

/// Monotonic time since the node started.
#[derive(Clone)]
pub(crate) struct Clock {
    environment: Arc<dyn Environment>,
    origin: Instant,
}

impl Clock {
    pub(crate) fn start(environment: Arc<dyn Environment>) -> Clock {
        Clock {
            origin: environment.now(),
            environment,
        }
    }

    /// Returns the time since the node started.
    pub(crate) fn now(&self) -> Duration {
        self.environment.now().saturating_duration_since(self.origin)
    }

    /// Returns the time since the Unix epoch.
    pub(crate) fn time_of_day(&self) -> Duration {
        self.environment.time_of_day()
    }
}
