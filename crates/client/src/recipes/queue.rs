//! A session's key in the queue of a lock or an election, by the rules of [`::lease::lock`].

use super::session::Expiry;
use crate::call::PAUSE;
use crate::{Client, Error, Result, Session, kv, outlast_outage};
use ::lease::lock::{self, Entry, Joined, Malformed, Queue};
use bytes::Bytes;
use model::LeaseId;
use model::pb::etcdserverpb::{ResponseHeader, WatchCreateRequest};
use model::pb::mvccpb::event::EventType;

/// The first key of a queue.
pub(crate) struct Holder {
    pub client: Client,
    pub lease: LeaseId,
    pub entry: Entry,
    /// A revision at which the key was the first.
    pub revision: i64,
    expiry: Expiry,
}

impl Holder {
    /// Waits until the session's key is the first of the queue `name`. Outlasts outages while the session does. Also
    /// returns the value of the key if it existed before.
    pub async fn acquire(session: &Session, name: &str, value: Bytes) -> Result<(Holder, Option<Bytes>)> {
        let (client, lease, expiry) = (session.client(), LeaseId(session.lease()), session.expiry());
        let queue = Queue::new(name.as_bytes());
        // A second execution finds the key of the first, and changes nothing.
        let join = outlast_outage(|| client.txn(queue.join(lease, value.clone())));
        let response = expiry.limit(join).await?;
        let Joined {
            entry,
            is_first,
            existing,
            ..
        } = queue.joined(lease, &response).map_err(malformed)?;
        let mut holder = Holder {
            client: client.clone(),
            lease,
            entry,
            revision: revision(&response.header),
            expiry,
        };
        if !is_first {
            let turn = outlast_outage(|| holder.wait_for_turn(&queue));
            match holder.expiry.limit(turn).await {
                Ok(revision) => holder.revision = revision,
                Err(error) => {
                    // Best effort: the key disappears with the session.
                    _ = holder.expiry.limit(holder.leave()).await;
                    return Err(error);
                }
            }
        }
        Ok((holder, existing))
    }

    /// Waits until no key of the queue is older. Returns a revision at which this key was the first.
    async fn wait_for_turn(&self, queue: &Queue) -> Result<i64> {
        while let Some(request) = queue.predecessor(&self.entry) {
            let response = self.client.range(request).await?;
            let Some(predecessor) = lock::found(&response).map_err(malformed)? else {
                break;
            };
            self.watch(predecessor.key, revision(&response.header)).await?;
        }
        // If the lease expired while waiting, the key is deleted, and another client can be the first.
        self.check().await?.ok_or(Error::SessionExpired)
    }

    /// Returns the current revision if the key is still in the queue.
    async fn check(&self) -> Result<Option<i64>> {
        let response = self.client.range(self.entry.get()).await?;
        let exists = self.entry.is_in(&response).map_err(malformed)?;
        Ok(exists.then(|| revision(&response.header)))
    }

    /// Waits until a key that existed at a revision may be gone: it is deleted, or its history is compacted. Returns
    /// whether it is deleted.
    async fn watch(&self, key: Bytes, revision: i64) -> Result<bool> {
        let mut watcher = self.client.watch(WatchCreateRequest {
            key,
            start_revision: revision,
            ..Default::default()
        });
        loop {
            let response = match watcher.next().await {
                Err(error) if error.is_compacted() => return Ok(false),
                response => response?,
            };
            for event in &response.events {
                if kv::event(event)?.kind == EventType::Delete {
                    return Ok(true);
                }
            }
        }
    }

    /// Waits until the key is deleted, or its lease may have expired.
    pub async fn lost(&self) {
        let is_deleted = || async {
            match self.check().await? {
                Some(revision) => self.watch(self.entry.key.clone(), revision).await,
                None => Ok(true),
            }
        };
        // An error does not mean a loss while the lease is renewed.
        let deleted = async {
            while !matches!(is_deleted().await, Ok(true)) {
                tokio::time::sleep(PAUSE * 5).await;
            }
            Ok(())
        };
        _ = self.expiry.limit(deleted).await;
    }

    /// Deletes the key. Returns `false` if it was certainly lost before. Outlasts outages while the session does.
    pub async fn leave(&self) -> Result<bool> {
        let delete = || self.client.txn(self.entry.leave());
        if self.expiry.has_passed() {
            return Ok(delete().await?.succeeded);
        }
        // The comparison makes a second execution harmless. It can fail because of the first one.
        let deleted = async {
            match delete().await {
                Err(error) if error.is_transient() => outlast_outage(delete).await.map(|_| true),
                result => Ok(result?.succeeded),
            }
        };
        match self.expiry.limit(deleted).await {
            Err(Error::SessionExpired) => Err(Error::Timeout),
            result => result,
        }
    }
}

pub(crate) fn revision(header: &Option<ResponseHeader>) -> i64 {
    header.as_ref().map_or(0, |header| header.revision)
}

fn malformed(error: Malformed) -> Error {
    Error::Malformed(error.to_string())
}
