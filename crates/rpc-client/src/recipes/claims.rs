//! Cleanup after canceled waits for a lock.
//!
//! All calls of a session for one lock share a key. It is deleted when the last waiting call is gone, unless one of them
//! was granted the lock. Joining and cleaning up run in a task, which outlives a canceled call, and take turns, so that a
//! cleanup can neither overtake its own join nor delete the key of a later call.

use crate::call::lock;
use crate::{Error, Result};
use ::lease::lock::{Entry, Joined};
use bytes::Bytes;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// The keys that the calls of one session wait with or hold.
#[derive(Clone, Default)]
pub(crate) struct Claims(Arc<Mutex<HashMap<Bytes, Key>>>);

#[derive(Default)]
struct Key {
    /// The number of waiting calls. Locked during a join or a cleanup.
    waiting: Arc<tokio::sync::Mutex<usize>>,
    /// The create revision with which the key holds its lock.
    granted: Option<i64>,
}

/// One waiting call. Dropping it starts the cleanup.
pub(crate) struct Claim {
    waits: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Claim {
    /// Waits for the cleanup.
    pub(crate) async fn withdraw(self) {
        drop(self.waits);
        _ = self.task.await;
    }
}

impl Claims {
    /// Runs `join`, which also returns the revision of its response. Runs `leave` once no call needs the key.
    pub(crate) async fn join<F: Future + Send>(
        &self,
        key: Bytes,
        join: impl Future<Output = Result<(Joined, i64)>> + Send + 'static,
        leave: impl FnOnce(Entry) -> F + Send + 'static,
    ) -> Result<(Claim, Joined, i64)> {
        let waiting = Arc::clone(&lock(&self.0).entry(key.clone()).or_default().waiting);
        let ((report, result), (waits, ended)) = (oneshot::channel(), oneshot::channel());
        let claims = self.clone();
        let task = tokio::spawn(async move {
            let mut calls = waiting.lock().await;
            let joined = join.await;
            let entry = joined.as_ref().ok().map(|(joined, _)| joined.entry.clone());
            *calls += usize::from(entry.is_some());
            drop(calls);
            _ = report.send(joined);
            if let Some(entry) = entry {
                _ = ended.await;
                let mut calls = waiting.lock().await;
                *calls -= 1;
                if *calls == 0 && !claims.is_granted(&entry) {
                    leave(entry).await;
                }
            }
            drop(waiting);
            claims.update(&key, |_| ());
        });
        let (joined, revision) = result.await.unwrap_or(Err(Error::SessionExpired))?;
        Ok((Claim { waits, task }, joined, revision))
    }

    /// Ends a wait, and keeps its key.
    pub(crate) fn grant(&self, _claim: Claim, entry: &Entry) {
        self.update(&entry.key, |key| key.granted = Some(entry.created));
    }

    /// Forgets an entry that has left its queue.
    pub(crate) fn release(&self, entry: &Entry) {
        self.update(&entry.key, |key| {
            _ = key.granted.take_if(|created| *created == entry.created)
        });
    }

    fn is_granted(&self, entry: &Entry) -> bool {
        lock(&self.0).get(&entry.key).and_then(|key| key.granted) == Some(entry.created)
    }

    /// Changes the state of a key, and drops it if no call needs it any more.
    fn update(&self, name: &Bytes, change: impl FnOnce(&mut Key)) {
        let mut keys = lock(&self.0);
        let Some(key) = keys.get_mut(name) else { return };
        change(key);
        if key.granted.is_none() && Arc::strong_count(&key.waiting) == 1 {
            keys.remove(name);
        }
    }
}
