//! Closes connections whose clients have disappeared.

use std::pin::Pin;
use std::task::Context;
use std::time::Duration;
use tokio::time::{Instant, Sleep};

/// Pings an idle client, and waits for any sign of life.
pub(super) struct Keepalive {
    /// Idle time before a ping; `None` disables pings.
    interval: Option<Duration>,
    /// Time limit for the client's answer.
    timeout: Duration,
    last_input: Instant,
    /// Whether nothing has arrived since the last ping.
    is_pinged: bool,
    timer: Option<Pin<Box<Sleep>>>,
    /// Whether the timer will wake the task.
    is_registered: bool,
}

/// Something to be done for an idle connection.
#[derive(PartialEq, Eq, Debug)]
pub(super) enum Due {
    Ping,
    Close,
}

impl Keepalive {
    pub(crate) fn new(interval: Option<Duration>, timeout: Duration, now: Instant) -> Keepalive {
        Keepalive {
            interval,
            timeout,
            last_input: now,
            is_pinged: false,
            timer: None,
            is_registered: false,
        }
    }

    /// Notes that the client has sent something.
    pub(crate) fn received(&mut self, now: Instant) {
        self.last_input = now;
        self.is_pinged = false;
    }

    /// Returns what is due. Call until it returns `None`: the task of `cx` is then woken in time.
    pub(crate) fn poll(&mut self, now: Instant, cx: &mut Context<'_>) -> Option<Due> {
        let interval = self.interval?;
        loop {
            let start = self.last_input + interval;
            let timer = self
                .timer
                .get_or_insert_with(|| Box::pin(tokio::time::sleep_until(start)));
            // Usually the only check.
            if self.is_registered && now < timer.deadline() {
                return None;
            }
            self.is_registered = timer.as_mut().poll(cx).is_pending();
            if self.is_registered {
                return None;
            }
            if self.is_pinged {
                return Some(Due::Close);
            }
            if now >= start {
                self.is_pinged = true;
                timer.as_mut().reset(now + self.timeout);
                return Some(Due::Ping);
            }
            timer.as_mut().reset(start);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::task::Poll;

    async fn next(keepalive: &mut Keepalive) -> (Due, Instant) {
        let due = poll_fn(|cx| match keepalive.poll(Instant::now(), cx) {
            Some(due) => Poll::Ready(due),
            None => Poll::Pending,
        });
        (due.await, Instant::now())
    }

    #[tokio::test(start_paused = true)]
    async fn idle_clients_are_pinged_and_silent_ones_closed() {
        let start = Instant::now();
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut keepalive = Keepalive::new(Some(Duration::from_secs(60)), Duration::from_secs(20), start);
        keepalive.received(at(30));
        assert_eq!(next(&mut keepalive).await, (Due::Ping, at(90)));
        keepalive.received(at(91));
        assert_eq!(next(&mut keepalive).await, (Due::Ping, at(151)));
        assert_eq!(next(&mut keepalive).await, (Due::Close, at(171)));
    }
}
