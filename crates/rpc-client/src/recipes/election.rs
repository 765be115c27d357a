//! etcd's election recipe: candidates queue as for a lock. The first one is the leader, and its value is the proclamation.

use super::queue::{Holder, revision};
use crate::{Client, Result, Session, Watcher, kv, outlast_outage};
use ::lease::lock::Queue;
use bytes::Bytes;
use model::pb::etcdserverpb::{ResponseHeader, WatchCreateRequest};
use model::pb::mvccpb::KeyValue;
use model::pb::mvccpb::event::EventType;
use std::collections::VecDeque;

/// A won election. Lost when its session ends or its key is deleted, and released by [`Election::resign`].
pub struct Election(Holder);

impl Election {
    /// Waits until the session is the leader of election `name`, with the proclamation `value`. A canceled call leaves
    /// the queue.
    pub async fn campaign(session: &Session, name: &str, value: Bytes) -> Result<Election> {
        Ok(Election(Holder::acquire(session, name, Some(value)).await?))
    }

    /// Returns the leader's key.
    pub fn key(&self) -> &Bytes {
        &self.0.entry.key
    }

    /// Proclaims another value.
    pub async fn proclaim(&self, value: Bytes) -> Result<()> {
        self.0.proclaim(value).await
    }

    /// Waits until another client may lead: the key is deleted, or the lease was not renewed in time.
    pub async fn lost(&self) {
        self.0.lost().await;
    }

    /// Resigns. Does nothing if leadership was lost before.
    pub async fn resign(&self) -> Result<()> {
        self.0.leave().await.map(drop)
    }
}

/// Observes the leaders of an election and their proclamations.
pub struct Observer {
    client: Client,
    queue: Queue,
    /// Watches the current leader.
    leader: Option<Watcher>,
    ready: VecDeque<(ResponseHeader, KeyValue)>,
    /// The last returned proclamation. After a restore, another one can have its revision.
    last: KeyValue,
}

impl Observer {
    /// Observes election `name`.
    pub fn new(client: &Client, name: &str) -> Observer {
        Observer {
            client: client.clone(),
            queue: Queue::new(name.as_bytes()),
            leader: None,
            ready: VecDeque::new(),
            last: KeyValue::default(),
        }
    }

    /// Waits for the next proclamation. May skip values that were replaced quickly, but never the latest.
    pub async fn next(&mut self) -> Result<(ResponseHeader, KeyValue)> {
        loop {
            match self.receive().await {
                // The watch was resumed too late. The leader is read again, and may be the same.
                Err(error) if error.is_compacted() => self.leader = None,
                Err(error) => return Err(error),
                Ok((_, kv)) if kv == self.last => {}
                Ok((header, kv)) => {
                    self.last = kv.clone();
                    return Ok((header, kv));
                }
            }
        }
    }

    async fn receive(&mut self) -> Result<(ResponseHeader, KeyValue)> {
        loop {
            if let Some(proclamation) = self.ready.pop_front() {
                return Ok(proclamation);
            }
            let Some(leader) = &mut self.leader else {
                let (header, kv) = self.find().await?;
                self.leader = Some(self.client.watch(WatchCreateRequest {
                    key: kv.key.clone(),
                    start_revision: header.revision + 1,
                    ..Default::default()
                }));
                return Ok((header, kv));
            };
            let response = leader.next().await?;
            for event in &response.events {
                let event = kv::event(event)?;
                if event.kind == EventType::Delete {
                    self.leader = None;
                    break;
                }
                self.ready
                    .push_back((response.header.unwrap_or_default(), event.kv));
            }
        }
    }

    /// Returns the leader. Waits for one if there is none.
    async fn find(&self) -> Result<(ResponseHeader, KeyValue)> {
        let response = outlast_outage(|| self.client.range(self.queue.first())).await?;
        let mut header = response.header.unwrap_or_default();
        if let Some(kv) = response.kvs.first() {
            return Ok((header, kv::key_value(kv)?));
        }
        let request = self.queue.first();
        let mut watcher = self.client.watch(WatchCreateRequest {
            key: request.key,
            range_end: request.range_end,
            start_revision: revision(&response.header),
            ..Default::default()
        });
        loop {
            for event in &watcher.next().await?.events {
                let event = kv::event(event)?;
                if event.kind == EventType::Put {
                    // The response may contain later changes, which are still to be processed.
                    header.revision = event.kv.mod_revision;
                    return Ok((header, event.kv));
                }
            }
        }
    }
}
