//! Lets the lease renewals of many clients share one request to the leader, which costs more than the renewals in it.

use model::LeaseId;
use parking_lot::Mutex;
use seeded_bugs::seeded_bug;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

const LEASES_MAX: usize = 1000;

seeded_bugs::declare! {
    /// Bugs that the model of batched renewals must find.
    #[allow(unreachable_pub, dead_code)]
    pub enum RenewalBug {
        /// A client gets the result for another client's lease.
        WrongPosition,
        /// A client gets the result of a batch that was sent before its request.
        JoinsSentBatch,
    }
}

#[derive(Default)]
pub(crate) struct RenewalBatches(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The leases of the batch that has not been sent yet.
    leases: Vec<LeaseId>,
    /// Receives the TTLs of that batch; `None` if there is no such batch.
    results: Option<watch::Receiver<Vec<i64>>>,
    last_sent: Option<Instant>,
}

impl State {
    #[seeded_bug(RenewalBug::JoinsSentBatch, self.results = None => ())]
    fn take_batch(&mut self) -> Vec<LeaseId> {
        self.results = None;
        self.last_sent = Some(Instant::now());
        std::mem::take(&mut self.leases)
    }
}

impl RenewalBatches {
    /// Adds leases to the next batch. Batches are at least `interval` apart, so on a quiet member nothing waits. `send`
    /// returns the TTLs of the first leases that it gets, and so does this function. That can be none of them.
    #[seeded_bug(RenewalBug::WrongPosition, first => 0)]
    pub(crate) async fn renew<F>(
        &self,
        leases: &[LeaseId],
        interval: Duration,
        send: impl FnOnce(Vec<LeaseId>) -> F + Send + 'static,
    ) -> Vec<i64>
    where
        F: Future<Output = Vec<i64>> + Send,
    {
        let (first, mut results) = {
            let mut state = self.0.lock();
            let (waiting, due) = (state.leases.len(), state.last_sent.map(|sent| sent + interval));
            if waiting + leases.len() > LEASES_MAX {
                return Vec::new();
            }
            state.leases.extend_from_slice(leases);
            let results = state.results.get_or_insert_with(|| {
                let (state, (sender, results)) = (Arc::clone(&self.0), watch::channel(Vec::new()));
                // A task, because the client that has begun the batch may leave.
                tokio::spawn(async move {
                    if let Some(due) = due.filter(|due| *due > Instant::now()) {
                        tokio::time::sleep_until(due).await;
                    }
                    let batch = state.lock().take_batch();
                    tokio::select! {
                        biased;
                        () = sender.closed() => {}
                        ttls = send(batch) => drop(sender.send(ttls)),
                    }
                });
                results
            });
            (waiting, results.clone())
        };
        // An aborted batch leaves the results empty.
        let _ = results.changed().await;
        results
            .borrow()
            .iter()
            .skip(first)
            .take(leases.len())
            .copied()
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};
    use tokio::task::JoinSet;
    use tokio::time::{sleep, timeout};

    /// Returns the number of requests to a leader that is slow and sometimes stops early. Returns `None` if a client was
    /// told of a renewal that did not happen during its own call.
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    async fn run(seed: u64) -> Option<usize> {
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
                let ttls = timeout(
                    patience,
                    batches.renew(&leases, Duration::from_millis(25), leader),
                )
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

    #[test]
    fn clients_share_requests_and_get_their_own_results() {
        for seed in 0..20 {
            assert!(run(seed).is_some_and(|requests| requests < 50), "seed {seed}");
        }
    }

    seeded_bugs::test_detection!(seeded_bugs_are_found, RenewalBug, || run(0).is_none());
}
