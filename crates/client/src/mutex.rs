//! Locks: waits in a queue of keys, by the rules of [`::lease::lock`].

use crate::{Client, Error, Result, Session, kv};
use ::lease::lock::{self, Entry, Joined, Malformed, Queue};
use bytes::Bytes;
use model::LeaseId;
use model::pb::etcdserverpb::{DeleteRangeRequest, WatchCreateRequest};
use model::pb::mvccpb::event::EventType;

/// A held lock. Lost when its session ends, and released by [`Mutex::unlock`].
pub struct Mutex {
    client: Client,
    key: Bytes,
    revision: i64,
}

impl Mutex {
    /// Waits until the session holds the lock `name`.
    pub async fn lock(session: &Session, name: &str) -> Result<Mutex> {
        let client = session.client();
        let queue = Queue::new(name.as_bytes());
        let (Joined { entry, is_first, .. }, joined_at) = join(session, &queue, Bytes::new()).await?;
        let mutex = |revision| Mutex {
            client: client.clone(),
            key: entry.key.clone(),
            revision,
        };
        if is_first {
            return Ok(mutex(joined_at));
        }
        // If the lease expired while waiting, the key is deleted, and another client can have the lock.
        let check = match wait_for_turn(session, &queue, &entry).await {
            Ok(()) => client.range(entry.get()).await,
            Err(error) => Err(error),
        };
        match check {
            Ok(response) if entry.is_in(&response).map_err(malformed)? => {
                Ok(mutex(revision(&response.header)))
            }
            Ok(_) => Err(Error::SessionExpired),
            Err(error) => {
                // Best effort: the key disappears with the session.
                _ = client.txn(entry.leave()).await;
                Err(error)
            }
        }
    }

    /// Returns the key of the holder.
    pub fn key(&self) -> &Bytes {
        &self.key
    }

    /// Returns a revision at which the lock was held.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Releases the lock.
    pub async fn unlock(self) -> Result<()> {
        let request = DeleteRangeRequest {
            key: self.key,
            ..Default::default()
        };
        self.client.delete_range(request).await?;
        Ok(())
    }
}

/// Creates the session's key unless it exists. Also returns the revision of the response.
pub(crate) async fn join(session: &Session, queue: &Queue, value: Bytes) -> Result<(Joined, i64)> {
    let lease = LeaseId(session.lease());
    let response = session.client().txn(queue.join(lease, value)).await?;
    let joined = queue.joined(lease, &response).map_err(malformed)?;
    Ok((joined, revision(&response.header)))
}

/// Waits until no key of the queue is older than `entry`.
pub(crate) async fn wait_for_turn(session: &Session, queue: &Queue, entry: &Entry) -> Result<()> {
    let waiting = async {
        while let Some(request) = queue.predecessor(entry) {
            let response = session.client().range(request).await?;
            let Some(predecessor) = lock::found(&response).map_err(malformed)? else {
                break;
            };
            let mut watcher = session.client().watch(WatchCreateRequest {
                key: predecessor.key,
                start_revision: revision(&response.header),
                ..Default::default()
            });
            'watching: loop {
                for event in &watcher.next().await?.events {
                    if kv::event(event)?.kind == EventType::Delete {
                        break 'watching;
                    }
                }
            }
        }
        Ok(())
    };
    tokio::select! {
        result = waiting => result,
        () = session.expired() => Err(Error::SessionExpired),
    }
}

pub(crate) fn revision(header: &Option<model::pb::etcdserverpb::ResponseHeader>) -> i64 {
    header.as_ref().map_or(0, |header| header.revision)
}

fn malformed(error: Malformed) -> Error {
    Error::Malformed(error.to_string())
}
