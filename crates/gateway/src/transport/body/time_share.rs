//! Limits the share of an RPC thread that decompression takes.
//!
//! No limit on bytes can do that: an empty deflate block has ten bits, and costs microseconds. The share is for the whole
//! thread, because a client can spread its work over many calls.

use std::cell::Cell;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Instant, Sleep};

/// Work may take [`SHARE`] of each period. Both are a few steps of tokio's timers.
const PERIOD: Duration = Duration::from_millis(4);
const SHARE: Duration = Duration::from_millis(3);

#[derive(Clone, Copy)]
struct Period {
    end: Instant,
    used: Duration,
}

thread_local! {
    static CURRENT: Cell<Option<Period>> = const { Cell::new(None) };
}

/// One user of the thread's share.
#[derive(Default)]
pub(super) struct TimeShare {
    /// A timer, because a task that wakes itself runs again before the runtime looks at its sockets.
    pause: Option<Pin<Box<Sleep>>>,
}

impl TimeShare {
    /// Runs a short step of work, unless the thread must first serve its other calls.
    pub(crate) fn poll_step<T>(&mut self, cx: &mut Context<'_>, step: impl FnOnce() -> T) -> Poll<T> {
        loop {
            if let Some(pause) = &mut self.pause {
                ready!(pause.as_mut().poll(cx));
                self.pause = None;
            }
            let now = Instant::now();
            let mut period = CURRENT.get().filter(|period| now < period.end).unwrap_or(Period {
                end: now + PERIOD,
                used: Duration::ZERO,
            });
            if period.used >= SHARE {
                self.pause = Some(Box::pin(tokio::time::sleep_until(period.end)));
                continue;
            }
            let result = step();
            let took = now.elapsed();
            period.used += took;
            if period.used >= SHARE {
                // A long step must not use up the pause as well.
                period.end = now + took + (PERIOD - SHARE);
            }
            CURRENT.set(Some(period));
            return Poll::Ready(result);
        }
    }
}
