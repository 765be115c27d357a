//! A session's key in the queue of a lock or an election, by the rules of [`::lease::lock`].

use super::claims::{Claim, Claims};
use super::session::Expiry;
use crate::call::PAUSE;
use crate::{Client, Error, Lane, Notice, Result, Route, Session, Watcher, kv};
use ::lease::lock::{self, Entry, Joined, Malformed, Queue};
use bytes::Bytes;
use model::LeaseId;
use model::pb::etcdserverpb::{ResponseHeader, WatchCreateRequest, WatchResponse};
use model::pb::mvccpb::event::EventType;
use tokio::sync::watch;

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
    /// Closed when the key is deleted, or its lease may have expired.
    tenure: watch::Receiver<()>,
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
                holder.revision = holder.expiry.limit(holder.wait_for_turn(&queue)).await?;
            }
            match value.zip(joined.existing) {
                Some((value, existing)) if value != existing => holder.proclaim(value).await,
                _ => Ok(()),
            }
        };
        let turn = turn.await;
        match turn {
            Ok(()) => holder.grant(claim),
            Err(_) => claim.withdraw().await,
        }
        turn.map(|()| holder)
    }

    /// Like [`Holder::acquire`], but returns `None` instead of waiting for another key.
    pub async fn try_acquire(session: &Session, name: &str) -> Result<Option<Holder>> {
        let (mut holder, claim, joined) =
            Holder::join(session, &Queue::new(name.as_bytes()), Bytes::new()).await?;
        match joined.is_first {
            true => holder.grant(claim),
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
                let join = client.persist(Lane::Ordinary, || client.txn(queue.join(lease, value.clone())));
                let response = expiry.limit(join).await?;
                Ok((
                    queue.joined(lease, &response).map_err(malformed)?,
                    revision(&response.header),
                ))
            }
        };
        let (client, expiry) = (session.client().with_own_outcome(), session.expiry());
        let leave = move |entry: Entry| async move {
            expiry
                .limit(client.persist(Lane::Release, || client.txn(entry.leave())))
                .await
        };
        let (claim, joined, revision) = session.claims.join(queue.key(lease), join, leave).await?;
        let holder = Holder {
            client: session.client().clone(),
            lease,
            entry: joined.entry.clone(),
            revision,
            expiry: session.expiry(),
            claims: session.claims.clone(),
            tenure: watch::channel(()).1,
        };
        Ok((holder, claim, joined))
    }

    /// Keeps the key, and watches it from now on. A watch for each call of `lost` would never get to report anything
    /// in a program that drops these calls quickly.
    fn grant(&mut self, claim: Claim) {
        self.claims.grant(claim, &self.entry);
        let (holder, (tenure, receiver)) = (self.clone(), watch::channel(()));
        self.tenure = receiver;
        tokio::spawn(async move {
            let deleted = holder.expiry.limit(holder.wait_for_deletion());
            tokio::select! {
                biased;
                () = tenure.closed() => {}
                _ = deleted => {}
            }
        });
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
            let read = || self.client.range(request.clone());
            let response = self.client.persist(Lane::Ordinary, read).await?;
            let Some(predecessor) = lock::found(&response).map_err(malformed)? else {
                break;
            };
            self.wait_for_change(predecessor.key, revision(&response.header))
                .await?;
        }
        // If the lease expired while waiting, the key is deleted, and another client can be the first.
        self.check().await?.ok_or(Error::SessionExpired)
    }

    /// Returns the current revision if the key is still in the queue.
    async fn check(&self) -> Result<Option<i64>> {
        let read = || self.client.range(self.entry.get());
        let response = self.client.persist(Lane::Ordinary, read).await?;
        let exists = self.entry.is_in(&response).map_err(malformed)?;
        Ok(exists.then(|| revision(&response.header)))
    }

    /// Watches a key that existed at a revision.
    fn watch(&self, key: Bytes, revision: i64) -> Watcher {
        let request = WatchCreateRequest {
            key,
            start_revision: revision,
            ..Default::default()
        };
        self.client.watch_on(Route::Main, request)
    }

    /// Waits until a key that existed at a revision may be gone: it is deleted, or the watch is interrupted.
    async fn wait_for_change(&self, key: Bytes, revision: i64) -> Result<()> {
        let mut watcher = self.watch(key, revision);
        loop {
            match watcher.next_or_interruption().await {
                Ok(Some(response)) if has_deletion(&response)? => return Ok(()),
                Ok(Some(_)) => {}
                Err(error) if !error.is_compacted() && !error.is_transient() => return Err(error),
                _ => break,
            }
        }
        tokio::time::sleep(PAUSE).await;
        Ok(())
    }

    async fn wait_for_deletion(&self) -> Result<()> {
        let mut revision = self.revision;
        // An error does not mean a loss while the lease is renewed.
        while self.follow_key(revision).await.is_err() {
            tokio::time::sleep(PAUSE * 5).await;
            match self.check().await {
                Ok(None) => break,
                Ok(Some(current)) => revision = current,
                Err(_) => {}
            }
        }
        Ok(())
    }

    /// Returns when the key is gone.
    async fn follow_key(&self, revision: i64) -> Result<()> {
        let mut watcher = self.watch(self.entry.key.clone(), revision + 1);
        loop {
            match watcher.next_notice().await? {
                Notice::Response(response) if has_deletion(&response)? => return Ok(()),
                // A restore removes the key without an event.
                Notice::Confirmed { .. } if self.check().await?.is_none() => return Ok(()),
                _ => {}
            }
        }
    }

    /// Returns whether [`Holder::lost`] would return at once.
    pub fn is_lost(&self) -> bool {
        self.tenure.has_changed().is_err() || self.expiry.has_passed()
    }

    /// Waits until the key is deleted, or its lease may have expired.
    pub async fn lost(&self) {
        if !self.is_lost() {
            _ = self.tenure.clone().changed().await;
        }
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
                Err(error) if error.is_transient() => {
                    self.client.persist(Lane::Release, delete).await.map(|_| true)
                }
                result => Ok(result?.succeeded),
            }
        };
        match self.expiry.limit(deleted).await {
            Err(Error::SessionExpired) => Err(Error::Timeout),
            result => result,
        }
    }
}

fn has_deletion(response: &WatchResponse) -> Result<bool> {
    for event in &response.events {
        if kv::event(event)?.kind == EventType::Delete {
            return Ok(true);
        }
    }
    Ok(false)
}

pub(crate) fn revision(header: &Option<ResponseHeader>) -> i64 {
    header.as_ref().map_or(0, |header| header.revision)
}

fn malformed(error: Malformed) -> Error {
    Error::Malformed(error.to_string())
}
