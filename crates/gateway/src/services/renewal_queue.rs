//! The unanswered requests of a keep-alive stream, and the batches that are on their way to the leader.
//!
//! Usually there is one batch at a time. But the answer for an unknown or expired lease waits until the leader has applied its
//! log, which can take longer than the TTL of the other leases. The leader waits only for the first lease of a batch, so a slow
//! batch is followed by another without that lease. Client libraries match responses by their lease ID.

use model::LeaseId;
use node::BoxFuture;
use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep_until};

/// Maximum number of leases renewed with one request to the leader.
const BATCH_MAX: usize = 1000;
const IN_FLIGHT_MAX: usize = 16;

/// A request, with its position in the stream.
pub(super) type Numbered = (u64, LeaseId);

pub(super) struct RenewalQueue<T> {
    patience: Duration,
    received: u64,
    waiting: VecDeque<Numbered>,
    in_flight: Vec<Batch<T>>,
}

struct Batch<T> {
    requests: Vec<Numbered>,
    result: BoxFuture<T>,
    slow_at: Instant,
    /// Set only once another lease waits. Most streams have a single one.
    timer: Option<Pin<Box<Sleep>>>,
}

impl<T> RenewalQueue<T> {
    pub(super) fn new(patience: Duration) -> RenewalQueue<T> {
        RenewalQueue {
            patience,
            received: 0,
            waiting: VecDeque::new(),
            in_flight: Vec::with_capacity(1),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.waiting.len()
    }

    pub(super) fn push(&mut self, lease: LeaseId) {
        self.received += 1;
        self.waiting.push_back((self.received, lease));
    }

    /// Returns false if another batch has answered the request already.
    pub(super) fn remove(&mut self, request: Numbered) -> bool {
        let position = self.waiting.binary_search(&request).ok();
        position
            .and_then(|position| self.waiting.remove(position))
            .is_some()
    }

    pub(super) fn clear(&mut self) {
        self.waiting.clear();
        self.in_flight.clear();
    }

    pub(super) fn shrink_to(&mut self, requests: usize) {
        self.waiting.shrink_to(requests);
    }

    /// Returns the requests for the next batch, at least one, when it is time for it.
    pub(super) fn poll_batch(&mut self, cx: &mut Context<'_>) -> Poll<Vec<Numbered>> {
        if self.in_flight.len() >= IN_FLIGHT_MAX || self.unblocked().next().is_none() {
            return Poll::Pending;
        }
        if let Some(last) = self.in_flight.last_mut() {
            let timer = last
                .timer
                .get_or_insert_with(|| Box::pin(sleep_until(last.slow_at)));
            ready!(timer.as_mut().poll(cx));
        }
        Poll::Ready(self.unblocked().take(BATCH_MAX).collect())
    }

    fn unblocked(&self) -> impl Iterator<Item = Numbered> {
        let is_free =
            |(_, lease): &Numbered| self.in_flight.iter().all(|batch| batch.requests[0].1 != *lease);
        self.waiting.iter().copied().filter(is_free)
    }

    pub(super) fn start(&mut self, requests: Vec<Numbered>, result: BoxFuture<T>) {
        self.in_flight.push(Batch {
            requests,
            result,
            slow_at: Instant::now() + self.patience,
            timer: None,
        });
    }

    /// Returns a finished batch. Its requests keep waiting until they are [removed](Self::remove).
    pub(super) fn poll_result(&mut self, cx: &mut Context<'_>) -> Poll<(Vec<Numbered>, T)> {
        for position in 0..self.in_flight.len() {
            if let Poll::Ready(result) = self.in_flight[position].result.as_mut().poll(cx) {
                return Poll::Ready((self.in_flight.remove(position).requests, result));
            }
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;

    /// Returns the answered leases with their times in simulated seconds. The leader needs a minute for a negative one.
    async fn answers(leases: &[i64], round_trip: u64) -> Vec<(i64, u64)> {
        let mut queue = RenewalQueue::new(Duration::from_secs(1));
        leases.iter().for_each(|id| queue.push(LeaseId(*id)));
        let (started, mut answers) = (Instant::now(), Vec::new());
        while queue.len() > 0 || !queue.in_flight.is_empty() {
            let (batch, served) = poll_fn(|cx| {
                while let Poll::Ready(batch) = queue.poll_batch(cx) {
                    let known = batch.iter().take_while(|(_, id)| id.0 > 0).count();
                    let delay = Duration::from_secs(if known == 0 { 60 } else { round_trip });
                    let leader = async move {
                        tokio::time::sleep(delay).await;
                        known.max(1)
                    };
                    queue.start(batch, Box::pin(leader));
                }
                queue.poll_result(cx)
            })
            .await;
            let new = batch[..served].iter().filter(|request| queue.remove(**request));
            answers.extend(new.map(|(_, id)| (id.0, started.elapsed().as_secs())));
        }
        answers
    }

    #[tokio::test(start_paused = true)]
    async fn unknown_leases_do_not_hold_up_the_others() {
        assert_eq!(
            answers(&[1, -2, 3, -4, 1], 0).await,
            [(1, 0), (3, 1), (1, 2), (-2, 60), (-4, 61)]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_link_answers_each_request_once_and_in_order() {
        assert_eq!(answers(&[1, 2, 3, 1], 5).await, [(1, 5), (2, 5), (3, 5), (1, 5)]);
    }
}
