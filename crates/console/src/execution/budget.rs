//! Memory and time of one query.

use crate::error::Result;
use crate::formats::descriptors::Descriptors;
use model::Rejection;
use model::pb::etcdserverpb::ResponseHeader;
use model::pb::quorate::console::v1::{Change, RevisionTime};
use parking_lot::Mutex;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// Work between two looks at the clock. A step is about the work for one byte.
pub(crate) const CHECK_STEPS: usize = 1 << 16;
/// The host is charged in multiples of this size.
const CHARGE_BYTES: usize = 16 << 10;
/// Results after which a response is full. It always takes one result.
const RESPONSE_BYTES: usize = 1 << 20;
/// Memory of a result besides its bytes: its struct in a list that can be half empty, and its allocations.
const RESULT_BYTES: usize = 1 << 10;

/// The program that runs a query.
pub trait Host: Send + Sync {
    /// Returns the time of a monotonic clock.
    fn now(&self) -> Duration;

    /// Sets the memory that the query may use from now on. An error ends the query.
    fn charge(&self, bytes: usize) -> std::result::Result<(), Rejection>;

    /// Returns the header for a response.
    fn header(&self) -> ResponseHeader {
        ResponseHeader::default()
    }

    /// Returns the types of Kubernetes objects.
    fn descriptors(&self) -> Option<Descriptors> {
        None
    }

    /// Returns the times of changes, as far as they are known.
    fn times(&self, _changes: &[Change]) -> Vec<RevisionTime> {
        Vec::new()
    }
}

/// Counts the memory of a query, and ends its slices.
pub(crate) struct Budget {
    pub(crate) host: Box<dyn Host>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    used: usize,
    /// Known to the host; at least `used`.
    charged: usize,
    /// Part of `used` that ends with the next response.
    kept: usize,
    /// Size of the results in that response.
    response_bytes: usize,
    /// End of the slice; `None` without a limit.
    deadline: Option<Duration>,
    /// Work since the last look at the clock.
    steps: usize,
    is_over: bool,
}

/// Memory that is charged until this is dropped.
pub(crate) struct Held<'a> {
    budget: &'a Budget,
    bytes: usize,
}

impl Budget {
    pub(crate) fn new(host: Box<dyn Host>) -> Budget {
        Budget {
            host,
            state: Mutex::default(),
        }
    }

    /// Returns a budget for callers that bound their work themselves.
    pub(crate) fn unlimited() -> Budget {
        Budget::new(Box::new(Unlimited))
    }

    /// Charges memory that is about to be used.
    pub(crate) fn hold(&self, bytes: usize) -> Result<Held<'_>> {
        let mut held = Held {
            budget: self,
            bytes: 0,
        };
        held.grow(bytes)?;
        Ok(held)
    }

    /// Charges a result of this size until the next response has been sent.
    pub(crate) fn keep(&self, bytes: usize) -> Result<()> {
        self.take(bytes + RESULT_BYTES)?;
        let mut state = self.state.lock();
        state.kept += bytes + RESULT_BYTES;
        state.response_bytes += bytes;
        Ok(())
    }

    /// Returns whether the next response should take no further result.
    pub(crate) fn is_full(&self) -> bool {
        self.state.lock().response_bytes >= RESPONSE_BYTES
    }

    /// Charges the part of a finished response that was not charged with its results.
    pub(crate) fn keep_response(&self, bytes: usize) -> Result<()> {
        let kept = self.state.lock().kept;
        self.keep(bytes.saturating_sub(kept))
    }

    /// Ends the charge for a response that has been sent.
    pub(crate) fn release_response(&self) {
        let state = &mut *self.state.lock();
        state.used -= std::mem::take(&mut state.kept);
        state.response_bytes = 0;
    }

    /// Begins a slice of at most `time`.
    pub(crate) fn begin_slice(&self, time: Duration) {
        let mut state = self.state.lock();
        (state.deadline, state.steps, state.is_over) = (Some(self.host.now() + time), 0, false);
    }

    /// Returns the memory that is no longer used to the host.
    pub(crate) fn end_slice(&self) {
        let mut state = self.state.lock();
        if self.host.charge(state.used).is_ok() {
            state.charged = state.used;
        }
    }

    /// Counts work. Returns whether the time of the slice is over.
    pub(crate) fn spend(&self, steps: usize) -> bool {
        let mut state = self.state.lock();
        state.steps = state.steps.saturating_add(steps);
        if state.steps >= CHECK_STEPS {
            state.steps = 0;
            state.is_over = state.deadline.is_some_and(|deadline| self.host.now() >= deadline);
        }
        state.is_over
    }

    /// Counts work. If the time of the slice is over, waits for the next one.
    pub(crate) async fn pause(&self, steps: usize) {
        if self.spend(steps) {
            next_slice().await;
        }
    }

    fn take(&self, bytes: usize) -> Result<()> {
        let mut state = self.state.lock();
        let used = state.used + bytes;
        if used > state.charged {
            let charged = used.next_multiple_of(CHARGE_BYTES);
            self.host.charge(charged)?;
            state.charged = charged;
        }
        state.used = used;
        Ok(())
    }
}

impl Held<'_> {
    /// Charges more memory that is about to be used.
    pub(crate) fn grow(&mut self, bytes: usize) -> Result<()> {
        self.budget.take(bytes)?;
        self.bytes += bytes;
        Ok(())
    }

    /// Ends the charge for some of the memory.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        self.bytes -= bytes;
        self.budget.state.lock().used -= bytes;
    }

    /// Keeps the charge until the end of the query.
    pub(crate) fn keep_to_end(mut self) {
        self.bytes = 0;
    }

    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

impl Drop for Held<'_> {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

struct Unlimited;

impl Host for Unlimited {
    fn now(&self) -> Duration {
        Duration::ZERO
    }

    fn charge(&self, _: usize) -> std::result::Result<(), Rejection> {
        Ok(())
    }
}

/// Ends the slice. A query needs no waker, because it can always continue.
pub(crate) async fn next_slice() {
    let mut has_paused = false;
    let pause = |_: &mut Context<'_>| match std::mem::replace(&mut has_paused, true) {
        true => Poll::Ready(()),
        false => Poll::Pending,
    };
    std::future::poll_fn(pause).await;
}

/// Runs all slices of a future at once.
pub(crate) fn complete<T>(future: impl Future<Output = T>) -> T {
    let mut future = std::pin::pin!(future);
    loop {
        if let Poll::Ready(result) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            return result;
        }
    }
}
