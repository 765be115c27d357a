//! Lets reads and watches wait for memory that is only busy.
//!
//! The size of a range is known only once it has been read. If all large reads kept their part while they waited for
//! more, none would finish. So a read that runs out of memory gives all of it back, and is repeated when it has its turn.
//! Only that one read waits with memory in hand.
//!
//! Reads are queued until memory is available. They fail if none is freed for 30 seconds, or if the queue is full. It holds
//! about 1,000 reads, and more with a budget above 64 MiB.

use super::account::Claim;
use super::charge::Charge;
use super::connection::{ConnectionMemory, SMALL_BYTES};
use super::policy::STALLED_AFTER;
use crate::saturation::Limit;
use api::status::rejected;
use model::Rejection;
use mvcc::ReadMemory;
use std::ops::ControlFlow;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tonic::Status;

/// Only the first in each line polls.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// After this time without any memory, a waiter closes connections as other requests do.
const PATIENCE: Duration = Duration::from_secs(5);
/// After this time it fails, so that those behind it get their chance.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// A read up to this size need not get in line behind large ones.
const OVERTAKING_BYTES_MAX: usize = 2 << 20;

/// The lines in which clients wait.
#[derive(Default)]
pub(super) struct Turns {
    reads: tokio::sync::Mutex<()>,
    /// For charges whose size is known, which are smaller.
    charges: tokio::sync::Mutex<()>,
}

impl ConnectionMemory {
    /// Runs a read with memory that it is charged to. If that runs out, waits for its turn and runs it again. The caller
    /// must [`transfer`](Self::transfer) the charge to the result.
    pub async fn read_in_turn<T, E, F>(
        self: &Arc<Self>,
        read: impl Fn(Arc<dyn ReadMemory>) -> F,
    ) -> Result<T, E>
    where
        F: Future<Output = Result<T, E>>,
    {
        let mut turn: Option<(Arc<()>, _, _)> = None;
        loop {
            let meter = Arc::new(ReadMeter {
                connection: Arc::clone(self),
                bytes: AtomicUsize::new(0),
                charge: OnceLock::new(),
                was_short: AtomicBool::new(false),
                caller: turn.as_ref().map(|(caller, ..)| Arc::downgrade(caller)),
            });
            match read(meter.clone()).await {
                Err(_) if meter.was_short.load(Ordering::Relaxed) => drop(meter),
                result => return result,
            }
            turn = Some((
                Arc::new(()),
                self.account.saturation().reach(Limit::Memory),
                self.account.turns.reads.lock().await,
            ));
        }
    }

    /// Like [`charge`](Self::charge), but waits while the memory is busy.
    pub async fn charge_in_turn(self: Arc<Self>, bytes: usize) -> Result<Charge, Status> {
        if let Ok(charge) = self.claim(bytes, Claim::Free) {
            return Ok(charge);
        }
        if bytes > self.limit() {
            return Err(rejected(Rejection::ResponseTooLarge));
        }
        let _reached = self.account.saturation().reach(Limit::Memory);
        let _turn = self.account.turns.charges.lock().await;
        let (charge, mut waited) = (self.claim(0, Claim::Transfer)?, Duration::ZERO);
        loop {
            match self.try_again(&charge, bytes, &mut waited) {
                ControlFlow::Break(result) => return result.map(|()| charge).map_err(rejected),
                ControlFlow::Continue(()) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    fn try_again(
        &self,
        charge: &Charge,
        bytes: usize,
        waited: &mut Duration,
    ) -> ControlFlow<Result<(), Rejection>> {
        charge.note_progress();
        let claim = if *waited < PATIENCE {
            Claim::Patient
        } else {
            Claim::Urgent
        };
        *waited += POLL_INTERVAL;
        match charge.resize_by_claim(bytes, claim) {
            Ok(()) => ControlFlow::Break(Ok(())),
            // A client that does not read its own responses must not hold up the line.
            Err(_) if *waited > WAIT_MAX || self.stalled() > STALLED_AFTER + Duration::from_secs(1) => {
                ControlFlow::Break(Err(Rejection::TooManyRequests))
            }
            Err(_) => ControlFlow::Continue(()),
        }
    }
}

struct ReadMeter {
    connection: Arc<ConnectionMemory>,
    bytes: AtomicUsize,
    /// Opened once the response is not small, so that most reads take no lock.
    charge: OnceLock<Arc<Charge>>,
    /// Whether the read has failed because it did not have its turn.
    was_short: AtomicBool,
    /// Set if the read has its turn. Lives as long as the client waits.
    caller: Option<Weak<()>>,
}

impl ReadMemory for ReadMeter {
    #[expect(
        clippy::disallowed_methods,
        reason = "a read that may block has a thread of its own"
    )]
    fn grow(&self, more: usize) -> Result<(), Rejection> {
        let (connection, bytes) = (
            &self.connection,
            self.bytes.fetch_add(more, Ordering::Relaxed) + more,
        );
        if bytes < SMALL_BYTES {
            return Ok(());
        }
        if bytes > connection.limit() {
            connection.account.saturation().reach(Limit::Memory);
            return Err(Rejection::ResponseTooLarge);
        }
        let charge = self.charge.get_or_init(|| connection.transfer(0));
        let Some(caller) = &self.caller else {
            charge.note_progress();
            let may_grow = bytes <= OVERTAKING_BYTES_MAX || connection.account.turns.reads.try_lock().is_ok();
            let is_short = !may_grow || charge.resize_by_claim(bytes, Claim::Free).is_err();
            self.was_short.fetch_or(is_short, Ordering::Relaxed);
            return if is_short {
                Err(Rejection::TooManyRequests)
            } else {
                Ok(())
            };
        };
        let mut waited = Duration::ZERO;
        while caller.strong_count() > 0 {
            match connection.try_again(charge, bytes, &mut waited) {
                ControlFlow::Break(result) => return result,
                ControlFlow::Continue(()) => std::thread::sleep(POLL_INTERVAL),
            }
        }
        Err(Rejection::TooManyRequests)
    }

    fn may_block(&self) -> bool {
        self.caller.is_some()
    }
}
