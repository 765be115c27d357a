//! A session's key in the queue of a lock or an election, by the rules of [`::lease::lock`].

use super::claims::{Claim, Claims};
use super::session::Expiry;
use crate::call::PAUSE;
use crate::{Client, Error, Result, Session, kv, outlast_outage};
use ::lease::lock::{self, Entry, Joined, Malformed, Queue};
use bytes::Bytes;
use model::LeaseId;
use model::pb::etcdserverpb::{ResponseHeader, WatchCreateRequest};
use model::pb::mvccpb::event::EventType;

/// The first key of a queue.
#[derive(Clone)]
pub struct Holder {
    pub client: Client,
    pub lease: LeaseId,
    pub entry: Entry,
    /// A revision at which the key was the first.
    pub revision: i64,
    expiry: Expiry,
    claims: Claims,
}

impl Holder {
    /// Waits until the session's key is the first of the queue `name`, with `value` if that is given. Outlasts outages
    /// while the session does. Safe to cancel.
    pub async fn acquire(session: &Session, name: &str, value: Option<Bytes>) -> Result<Holder> {
        let queue = Queue::new(name.as_bytes());
        let (mut holder, claim, joined) =
            Holder::join(session, &queue, value.clone().unwrap_or_default()).await?;
        let turn = async {
            if !joined.is_first {
                let turn = outlast_outage(|| holder.wait_for_turn(&queue));
                holder.revision = holder.expiry.limit(turn).await?;
            }
            match value.zip(joined.existing) {
                Some((value, existing)) if value != existing => holder.proclaim(value).await,
                _ => Ok(()),
            }
        };
        let turn = turn.await;
        match turn {
            Ok(()) => holder.claims.grant(claim, &holder.entry),
            Err(_) => claim.withdraw().await,
        }
        turn.map(|()| holder)
    }

    /// Like [`Holder::acquire`], but returns `None` instead of waiting for another key.
    pub async fn try_acquire(session: &Session, name: &str) -> Result<Option<Holder>> {
        let (holder, claim, joined) =
            Holder::join(session, &Queue::new(name.as_bytes()), Bytes::new()).await?;
        match joined.is_first {
            true => holder.claims.grant(claim, &holder.entry),
            false => claim.withdraw().await,
        }
        Ok(joined.is_first.then_some(holder))
    }

    async fn join(session: &Session, queue: &Queue, value: Bytes) -> Result<(Holder, Claim, Joined)> {
        let lease = LeaseId(session.lease());
        let join = {
            let (client, expiry, queue) = (session.client().clone(), session.expiry(), queue.clone());
            async move {
                // A second execution finds the key of the first, and changes nothing.
                let join = outlast_outage(|| client.txn(queue.join(lease, value.clone())));
                let response = expiry.limit(join).await?;
                Ok((
                    queue.joined(lease, &response).map_err(malformed)?,
                    revision(&response.header),
                ))
            }
        };
        let (client, expiry) = (session.client().with_own_outcome(), session.expiry());
        let leave = move |entry: Entry| async move {
            expiry.limit(outlast_outage(|| client.txn(entry.leave()))).await
        };
        let (claim, joined, revision) = session.claims.join(queue.key(lease), join, leave).await?;
        let holder = Holder {
            client: session.client().clone(),
            lease,
            entry: joined.entry.clone(),
            revision,
            expiry: session.expiry(),
            claims: session.claims.clone(),
        };
        Ok((holder, claim, joined))
    }

    /// Changes the value of the key.
    pub async fn proclaim(&self, value: Bytes) -> Result<()> {
        match self
            .client
            .txn(self.entry.proclaim(self.lease, value))
            .await?
            .succeeded
        {
            true => Ok(()),
            false => Err(Error::SessionExpired),
        }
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

    /// Waits until a key that existed at a revision may be gone: it is deleted, or the watch is interrupted. Returns
    /// whether it is deleted.
    async fn watch(&self, key: Bytes, revision: i64) -> Result<bool> {
        let mut watcher = self.client.watch(WatchCreateRequest {
            key,
            start_revision: revision,
            ..Default::default()
        });
        loop {
            let response = match watcher.next_or_interruption().await {
                Ok(Some(response)) => response,
                Err(error) if !error.is_compacted() => return Err(error),
                _ => {
                    tokio::time::sleep(PAUSE).await;
                    return Ok(false);
                }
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
        let holder = self.clone();
        // In a task, because a canceled call would keep the lock for as long as the session lives.
        let task = tokio::spawn(async move {
            holder
                .delete()
                .await
                .inspect(|_| holder.claims.release(&holder.entry))
        });
        task.await.unwrap_or(Err(Error::Timeout))
    }

    async fn delete(&self) -> Result<bool> {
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
