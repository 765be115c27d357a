//! Simulated time, and the clocks of members.

use crate::world::rng::Rng;
use node::Environment;
use parking_lot::Mutex;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Nanoseconds since the beginning of the simulation.
pub type Nanos = u64;

/// A microsecond.
pub(crate) const MICRO: Nanos = 1_000;
/// A millisecond.
pub(crate) const MILLI: Nanos = 1_000_000;
/// A second.
pub const SECOND: Nanos = 1_000_000_000;

/// Wall-clock time at the beginning. In 2030, so that a timestamp from the real clock is recognisable.
pub(crate) const BEGIN_UNIX: Duration = Duration::from_secs(1_893_456_000);

/// Clocks and random numbers of one member. The monotonic clock has its own rate, and the wall clock can jump.
pub(crate) struct SkewedClock {
    state: Mutex<Rate>,
    local: AtomicU64,
    day_offset_millis: AtomicI64,
    rng: Mutex<Rng>,
}

struct Rate {
    since: Nanos,
    local: Nanos,
    /// Rate in ppm of true time.
    ppm: u64,
}

impl SkewedClock {
    /// Returns a clock that follows true time.
    pub(crate) fn new(now: Nanos, rng: Rng) -> SkewedClock {
        SkewedClock {
            state: Mutex::new(Rate {
                since: now,
                local: now,
                ppm: 1_000_000,
            }),
            local: AtomicU64::new(now),
            day_offset_millis: AtomicI64::new(0),
            rng: Mutex::new(rng),
        }
    }

    /// Changes the rate of the clock.
    pub(crate) fn set_rate(&self, now: Nanos, ppm: u64) {
        let local = self.set(now);
        *self.state.lock() = Rate {
            since: now,
            local,
            ppm,
        };
    }

    /// Makes the wall clock jump.
    pub(crate) fn jump(&self, millis: i64) {
        self.day_offset_millis.fetch_add(millis, Ordering::Relaxed);
    }

    /// Advances the clock to a true time. Returns the time that it shows.
    pub(crate) fn set(&self, now: Nanos) -> Nanos {
        let rate = self.state.lock();
        let passed = u128::from(now.saturating_sub(rate.since)) * u128::from(rate.ppm) / 1_000_000;
        let local = rate.local + passed as u64;
        self.local.store(local, Ordering::Relaxed);
        local
    }
}

impl Environment for SkewedClock {
    fn now(&self) -> Instant {
        origin() + Duration::from_nanos(self.local.load(Ordering::Relaxed))
    }

    fn time_of_day(&self) -> Duration {
        let local = Duration::from_nanos(self.local.load(Ordering::Relaxed));
        let offset = self.day_offset_millis.load(Ordering::Relaxed);
        let shift = Duration::from_millis(offset.unsigned_abs());
        match offset < 0 {
            true => BEGIN_UNIX + local - shift,
            false => BEGIN_UNIX + local + shift,
        }
    }

    fn random(&self) -> u128 {
        let mut rng = self.rng.lock();
        u128::from(rng.next()) << 64 | u128::from(rng.next())
    }
}

/// Returns an arbitrary instant, to which simulated time is added.
#[expect(
    clippy::disallowed_methods,
    reason = "an Instant cannot be constructed otherwise; only differences matter"
)]
pub(crate) fn origin() -> Instant {
    static ORIGIN: OnceLock<Instant> = OnceLock::new();
    *ORIGIN.get_or_init(Instant::now)
}

/// Formats a time in seconds.
pub(crate) fn show(at: Nanos) -> String {
    format!("{:>4}.{:06}", at / SECOND, at % SECOND / MICRO)
}
