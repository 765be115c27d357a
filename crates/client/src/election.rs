//! etcd's election recipe: candidates queue as for a lock. The first one is the leader, and its value is the proclamation.

use crate::mutex::{join, revision, wait_for_turn};
use crate::{Client, Error, Result, Session, Watcher, kv};
use ::lease::lock::{Entry, Queue};
use bytes::Bytes;
use model::LeaseId;
use model::pb::etcdserverpb::{ResponseHeader, WatchCreateRequest};
use model::pb::mvccpb::KeyValue;
use model::pb::mvccpb::event::EventType;
use std::collections::VecDeque;

/// A won election. Lost when its session ends, and released by [`Election::resign`].
pub struct Election {
    client: Client,
    lease: LeaseId,
    entry: Entry,
}

impl Election {
    /// Waits until the session is the leader of election `name`, with the proclamation `value`.
    pub async fn campaign(session: &Session, name: &str, value: Bytes) -> Result<Election> {
        let queue = Queue::new(name.as_bytes());
        let (joined, _) = join(session, &queue, value.clone()).await?;
        let election = Election {
            client: session.client().clone(),
            lease: LeaseId(session.lease()),
            entry: joined.entry,
        };
        let ready = async {
            if joined.existing.is_some_and(|existing| existing != value) {
                election.proclaim(value).await?;
            }
            match joined.is_first {
                true => Ok(()),
                false => wait_for_turn(session, &queue, &election.entry).await,
            }
        };
        match ready.await {
            Ok(()) => Ok(election),
            Err(error) => {
                // Best effort: the key disappears with the session.
                _ = election.resign().await;
                Err(error)
            }
        }
    }

    /// Returns the leader's key.
    pub fn key(&self) -> &Bytes {
        &self.entry.key
    }

    /// Proclaims another value.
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

    /// Resigns. Does nothing if leadership was lost before.
    pub async fn resign(&self) -> Result<()> {
        self.client.txn(self.entry.leave()).await?;
        Ok(())
    }
}

/// Observes the leaders of an election and their proclamations.
pub struct Observer {
    client: Client,
    queue: Queue,
    /// Watches the current leader.
    leader: Option<Watcher>,
    ready: VecDeque<(ResponseHeader, KeyValue)>,
}

impl Observer {
    /// Observes election `name`.
    pub fn new(client: &Client, name: &str) -> Observer {
        Observer {
            client: client.clone(),
            queue: Queue::new(name.as_bytes()),
            leader: None,
            ready: VecDeque::new(),
        }
    }

    /// Waits for the next proclamation. May skip values that were replaced quickly, but never the latest.
    pub async fn next(&mut self) -> Result<(ResponseHeader, KeyValue)> {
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
        let response = self.client.range(self.queue.first()).await?;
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
