//! Limits the time for which the answer to a bandwidth ping waits. HTTP/2 requires one, even on an idle connection.

use http2::Connection;
use std::pin::Pin;
use std::task::Context;
use std::time::Duration;
use tokio::time::{Instant, Sleep};

const DELAY_MAX: Duration = Duration::from_secs(30);
/// For this long before the limit, the answer leaves together with any other output.
const EARLY: Duration = Duration::from_secs(10);

/// The timer of the ping that waits.
#[derive(Default)]
pub(super) struct DelayedPing(Option<Pin<Box<Sleep>>>);

impl DelayedPing {
    /// Answers the ping if it is time. Otherwise the task of `cx` is woken in time.
    pub(super) fn poll(&mut self, http2: &mut Connection, now: Instant, cx: &mut Context<'_>) {
        if !http2.has_delayed_ping() {
            return;
        }
        // The timer may be from an earlier ping, which only makes this answer leave sooner.
        let timer = match &mut self.0 {
            Some(timer) if now + EARLY < timer.deadline() => return,
            Some(timer) => timer,
            None => self.0.insert(Box::pin(tokio::time::sleep_until(now + DELAY_MAX))),
        };
        let is_due = now + EARLY >= timer.deadline() && http2.has_output();
        if timer.as_mut().poll(cx).is_ready() || is_due {
            http2.answer_delayed_ping();
            self.0 = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::task::Poll;

    const BANDWIDTH: &[u8] = &[2, 4, 16, 16, 9, 14, 7, 7];

    fn ping(payload: &[u8], flags: u8) -> Vec<u8> {
        [&[0, 0, 8, 6, flags, 0, 0, 0, 0], payload].concat()
    }

    fn exchange(http2: &mut Connection, mut input: &[u8]) -> Vec<u8> {
        assert!(http2.next_event(&mut input).unwrap().is_none());
        let output = http2.output().to_vec();
        http2.consume_output(output.len());
        output
    }

    fn connection() -> Connection {
        let mut http2 = Connection::new(&http2::Options::default());
        http2.delay_bandwidth_pings();
        exchange(
            &mut http2,
            &[http2::PREFACE, &[0, 0, 0, 4, 0, 0, 0, 0, 0]].concat(),
        );
        http2
    }

    #[test]
    fn other_pings_are_answered_at_once_and_in_order() {
        let mut http2 = connection();
        assert_eq!(exchange(&mut http2, &ping(&[0; 8], 0)), ping(&[0; 8], 1));
        assert_eq!(exchange(&mut http2, &ping(BANDWIDTH, 0)), b"");
        let both = [ping(BANDWIDTH, 1), ping(&[0; 8], 1)].concat();
        assert_eq!(exchange(&mut http2, &ping(&[0; 8], 0)), both);
    }

    #[test]
    fn the_answer_leaves_before_a_window_is_used_up() {
        let mut http2 = connection();
        for _ in 0..3 {
            assert_eq!(exchange(&mut http2, &ping(BANDWIDTH, 0)), b"");
            let mut sent = Vec::new();
            while !sent.ends_with(&ping(BANDWIDTH, 1)) {
                http2.ping();
                sent.extend(exchange(&mut http2, &[]));
                assert!(sent.len() < 20_000);
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_connection_gets_its_answer() {
        let (mut http2, mut delayed) = (connection(), DelayedPing::default());
        for _ in 0..2 {
            let start = Instant::now();
            assert_eq!(exchange(&mut http2, &ping(BANDWIDTH, 0)), b"");
            poll_fn(|cx| {
                delayed.poll(&mut http2, Instant::now(), cx);
                if http2.has_output() {
                    Poll::Ready(())
                } else {
                    Poll::Pending
                }
            })
            .await;
            assert_eq!(
                (start.elapsed(), exchange(&mut http2, &[])),
                (DELAY_MAX, ping(BANDWIDTH, 1))
            );
        }
    }
}
