//! Lets the lease renewals of many clients share one request to the leader, which costs more than the renewals in it.
//!
//! A follower combines the periodic renewals of all its clients into one request, at most twice per heartbeat interval.
//! All other renewals are urgent: a client's first one, those in quick succession, and those close to the deadline. A lone
//! one is forwarded immediately, and concurrent ones only wait for the answer to the previous request. An expired lease
//! can hold up a batch, so after a quarter of an election timeout, each client's renewal is also sent on its own.

use model::LeaseId;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout_at};

const LEASES_MAX: usize = 1000;

support::seeded_bugs::declare! {
    /// Bugs that the model of batched renewals must find.
    pub enum RenewalBug {
        /// A client gets the result for another client's lease.
        WrongPosition,
        /// The leases of a batch that was sent stay in the next one.
        SentLeasesKept,
    }
}

/// The renewals that a follower forwards.
#[derive(Default)]
pub(crate) struct Renewals {
    /// For clients that renew on a timer, well before their deadline.
    pub(crate) periodic: RenewalBatches,
    /// For clients that wait for the answer, if there are several.
    pub(crate) urgent: RenewalBatches,
    forwarding: AtomicUsize,
}

impl Renewals {
    /// Counts a request until the guard is dropped. Also returns whether it is the only one.
    pub(crate) fn begin(&self) -> (impl Drop + Send, bool) {
        struct Guard<'a>(&'a AtomicUsize);
        impl Drop for Guard<'_> {
            fn drop(&mut self) {
                self.0.fetch_sub(1, Relaxed);
            }
        }
        let others = self.forwarding.fetch_add(1, Relaxed);
        (Guard(&self.forwarding), others == 0)
    }
}

/// When a batch is sent.
#[derive(Clone, Copy)]
pub(crate) enum Pace {
    /// This long after the last one.
    Every(Duration),
    /// Once the last one is answered, but no later than this long after it was sent.
    AfterAnswer(Duration),
}

#[derive(Default)]
pub(crate) struct RenewalBatches(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The batch that has not been sent yet. It has a task unless it is empty.
    next: Batch,
    /// When the last batch was sent, and a channel that is closed when it has ended.
    last_sent: Option<(Instant, oneshot::Receiver<()>)>,
}

#[derive(Default)]
struct Batch {
    leases: Vec<LeaseId>,
    /// The number of each client's leases, and the channel for their TTLs. A shared `watch` channel would wake the clients
    /// in a random order, which the simulator can't repeat.
    clients: Vec<(usize, oneshot::Sender<Vec<i64>>)>,
}

impl RenewalBatches {
    /// Adds leases to the next batch. On a quiet member, that is sent at once. `send` returns the TTLs of the first leases
    /// that it gets, and so does this function. That can be none of them.
    pub(crate) async fn renew<F>(
        &self,
        leases: &[LeaseId],
        pace: Pace,
        send: impl FnOnce(Vec<LeaseId>) -> F + Send + 'static,
    ) -> Vec<i64>
    where
        F: Future<Output = Vec<i64>> + Send + 'static,
    {
        let (sender, ttls) = oneshot::channel();
        {
            let state = &mut *self.0.lock();
            if state.next.leases.len() + leases.len() > LEASES_MAX {
                return Vec::new();
            }
            if state.next.clients.is_empty() {
                // A task, because the client that has begun the batch may leave.
                tokio::spawn(forward(Arc::clone(&self.0), state.last_sent.take(), pace, send));
            }
            state.next.leases.extend_from_slice(leases);
            state.next.clients.push((leases.len(), sender));
        }
        ttls.await.unwrap_or_default()
    }
}

/// Sends the next batch when it is due, and answers its clients.
#[seeded_bug(RenewalBug::WrongPosition, ttls.by_ref().take(count).collect() => ttls.clone().take(count).collect())]
#[seeded_bug(RenewalBug::SentLeasesKept, std::mem::take(&mut state.next) => { let sent = _; state.next.leases.clone_from(&sent.leases); sent })]
async fn forward<F: Future<Output = Vec<i64>>>(
    state: Arc<Mutex<State>>,
    last_sent: Option<(Instant, oneshot::Receiver<()>)>,
    pace: Pace,
    send: impl FnOnce(Vec<LeaseId>) -> F,
) {
    match (last_sent, pace) {
        (Some((sent, _)), Pace::Every(interval)) if sent.elapsed() < interval => {
            sleep_until(sent + interval).await
        }
        (Some((sent, ended)), Pace::AfterAnswer(wait)) if sent.elapsed() < wait => {
            let _ = timeout_at(sent + wait, ended).await;
        }
        _ => {}
    }
    let (_in_flight, ended) = oneshot::channel();
    let Batch { leases, mut clients } = {
        let mut state = state.lock();
        state.last_sent = Some((Instant::now(), ended));
        std::mem::take(&mut state.next)
    };
    let abandoned = async {
        for (_, client) in &mut clients {
            client.closed().await;
        }
    };
    let mut ttls = tokio::select! {
        biased;
        () = abandoned => return,
        ttls = send(leases) => ttls.into_iter(),
    };
    for (count, client) in clients {
        let _ = client.send(ttls.by_ref().take(count).collect());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};
    use tokio::task::JoinSet;
    use tokio::time::{sleep, timeout};

    /// Returns the number of requests to a leader that is slow and sometimes stops early. Returns `None` if a client was
    /// told of a renewal that did not happen during its own call.
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn run(seed: u64, pace: Pace) -> Option<usize> {
        let (batches, mut rng) = (Arc::new(RenewalBatches::default()), StdRng::seed_from_u64(seed));
        // In place of a TTL, the leader returns a position in this list.
        let renewals: Arc<Mutex<Vec<LeaseId>>> = Arc::default();
        let (requests, mut clients) = (Arc::new(Mutex::new(0)), JoinSet::new());
        for _ in 0..500 {
            sleep(Duration::from_millis(rng.random_range(0..3))).await;
            let leases = Vec::from_iter((0..rng.random_range(1..4)).map(|_| LeaseId(rng.random_range(0..5))));
            let [delay, patience] = [60, 500].map(|max| Duration::from_millis(rng.random_range(0..max)));
            let (served, log, requests) = (rng.random_range(0..200), renewals.clone(), requests.clone());
            let leader = async move |batch: Vec<LeaseId>| {
                *requests.lock() += 1;
                let first = log.lock().len() as i64;
                log.lock().extend(batch.iter().take(served));
                let ttls = (first..log.lock().len() as i64).collect();
                sleep(delay).await;
                ttls
            };
            let (batches, log) = (batches.clone(), renewals.clone());
            clients.spawn(async move {
                let earlier = log.lock().len() as i64;
                let ttls = timeout(patience, batches.renew(&leases, pace, leader))
                    .await
                    .unwrap_or_default();
                let is_true =
                    |(lease, at): (&LeaseId, &i64)| *at >= earlier && log.lock()[*at as usize] == *lease;
                leases
                    .iter()
                    .zip(&ttls)
                    .all(is_true)
                    .then_some(usize::from(ttls.len() == leases.len()))
            });
        }
        let served: usize = clients.join_all().await.into_iter().sum::<Option<_>>()?;
        assert!(served > 250, "{served}");
        Some(*requests.lock())
    }

    const INTERVAL: Duration = Duration::from_millis(25);

    #[test]
    fn clients_share_requests_and_get_their_own_results() {
        for seed in 0..20 {
            for (pace, requests_max) in [(Pace::Every(INTERVAL), 50), (Pace::AfterAnswer(INTERVAL), 100)] {
                assert!(
                    run(seed, pace).is_some_and(|requests| requests < requests_max),
                    "seed {seed}"
                );
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_batch_does_not_wait_once_the_last_one_is_answered() {
        let (batches, start) = (RenewalBatches::default(), Instant::now());
        for _ in 0..3 {
            let ttls = batches.renew(&[LeaseId(1)], Pace::AfterAnswer(INTERVAL), async |_| vec![10]);
            assert_eq!((ttls.await, start.elapsed()), (vec![10], Duration::ZERO));
        }
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, RenewalBug, || {
        [Pace::Every, Pace::AfterAnswer]
            .iter()
            .all(|pace| run(0, pace(INTERVAL)).is_none())
    });
}
