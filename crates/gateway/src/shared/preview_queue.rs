//! Decides which import previews run. The others wait in the order of their arrival, with one place for each client.

use super::turns::{Client, Turns};
use std::sync::Arc;
use tokio::sync::Semaphore;

const RUNNING_MAX: u32 = 2;

pub(crate) struct PreviewQueue {
    /// Not those of the queries, which a long preview would hold up.
    turns: Turns,
    running: Arc<Semaphore>,
}

impl Default for PreviewQueue {
    fn default() -> PreviewQueue {
        PreviewQueue {
            turns: Turns::default(),
            running: Arc::new(Semaphore::new(RUNNING_MAX as usize)),
        }
    }
}

impl PreviewQueue {
    /// Waits until a preview that takes `bytes` of `memory_limit` may run. It counts as running until the result is dropped.
    pub(crate) async fn enter(
        &self,
        client: &Client,
        bytes: usize,
        memory_limit: usize,
    ) -> impl Send + use<> {
        let turn = self.turns.take(client).await;
        // A large one runs alone, so that neither it nor another preview fails for lack of memory. One share is left for
        // other requests.
        let is_large = bytes > memory_limit / (RUNNING_MAX as usize + 1);
        let places = if is_large { RUNNING_MAX } else { 1 };
        (turn, Arc::clone(&self.running).acquire_many_owned(places).await)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    /// Fault: a user with many uploads starts many parsers, or keeps all other users waiting.
    #[tokio::test]
    async fn few_previews_run_and_clients_take_turns() {
        let queue = PreviewQueue::default();
        let [ada, bob, eve] = ["ada", "bob", "eve"].map(|name| Client::User(name.into()));
        let small = (queue.enter(&ada, 1, 100).await, queue.enter(&bob, 1, 100).await);
        assert!(queue.enter(&eve, 1, 100).now_or_never().is_none());
        drop(small);

        let large = queue.enter(&eve, 80, 100).await;
        let mut again = Box::pin(queue.enter(&eve, 80, 100));
        let mut other = Box::pin(queue.enter(&ada, 1, 100));
        assert!((&mut again).now_or_never().is_none() && (&mut other).now_or_never().is_none());
        drop(large);
        assert!((&mut again).now_or_never().is_none());
        drop(other.await);
        drop(again.await);
    }
}
