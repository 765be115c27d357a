//! Elections. The candidates form a queue, and the first one is the leader.

use super::queue::{self, WaitQueue, as_client};
use super::queue_call::acquire;
use super::queue_events::Events;
use crate::messages::responses::Responses;
use crate::shared::Shared;
use admission::memory::{Charge, SMALL_BYTES};
use api::v3electionpb::election_server;
use bytes::Bytes;
use futures::stream;
use lease::lock::Entry;
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::watch_create_request::FilterType;
use model::pb::mvccpb::KeyValue;
use model::pb::mvccpb::event::EventType;
use model::pb::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use std::collections::VecDeque;
use std::sync::Arc;
use tonic::{Request, Response, Status, async_trait};

pub(crate) struct Election(pub Arc<Shared>);

#[async_trait]
impl election_server::Election for Election {
    async fn campaign(
        &self,
        request: Request<CampaignRequest>,
    ) -> Result<Response<CampaignResponse>, Status> {
        let queue = WaitQueue::open(&self.0, &request, &request.get_ref().name).await?;
        let charge = request.extensions().get::<Arc<Charge>>().cloned();
        campaign(queue, request.into_inner(), charge)
            .await
            .map_err(as_client)
            .map(Response::new)
    }

    async fn proclaim(
        &self,
        request: Request<ProclaimRequest>,
    ) -> Result<Response<ProclaimResponse>, Status> {
        let queue = WaitQueue::open(&self.0, &request, name_of(&request.get_ref().leader)).await?;
        let ProclaimRequest { leader, value } = request.into_inner();
        let leader = leader.ok_or_else(missing_leader)?;
        let lease = queue.lease(leader.lease).await.map_err(as_client)?;
        let entry = Entry {
            key: leader.key,
            created: leader.rev,
        };
        let header = proclaim(&queue, &entry, lease, value).await.map_err(as_client)?;
        Ok(Response::new(ProclaimResponse { header }))
    }

    async fn leader(&self, request: Request<LeaderRequest>) -> Result<Response<LeaderResponse>, Status> {
        let queue = WaitQueue::open(&self.0, &request, &request.get_ref().name).await?;
        match queue.first().await.map_err(as_client)? {
            (header, Some(kv)) => Ok(Response::new(response(header, kv))),
            (_, None) => Err(Status::unknown("election: no leader")),
        }
    }

    type ObserveStream = Responses<LeaderResponse>;

    async fn observe(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        let queue = WaitQueue::open(&self.0, &request, &request.get_ref().name).await?;
        let observer = Observer {
            queue,
            leader: None,
            ready: VecDeque::new(),
        };
        let responses = stream::try_unfold(observer, |mut observer| async move {
            let response = observer.next().await.map_err(as_client)?;
            Ok(Some((response, observer)))
        });
        Ok(Response::new(Box::pin(responses)))
    }

    async fn resign(&self, request: Request<ResignRequest>) -> Result<Response<ResignResponse>, Status> {
        let queue = WaitQueue::open(&self.0, &request, name_of(&request.get_ref().leader)).await?;
        let leader = request.into_inner().leader.ok_or_else(missing_leader)?;
        let entry = Entry {
            key: leader.key,
            created: leader.rev,
        };
        let header = queue.txn(entry.leave()).await.map_err(as_client)?.header;
        Ok(Response::new(ResignResponse { header }))
    }
}

fn name_of(leader: &Option<LeaderKey>) -> &[u8] {
    leader.as_ref().map_or(&[], |leader| &leader.name)
}

fn missing_leader() -> Status {
    Status::unknown("\"leader\" field must be provided")
}

fn not_leader() -> Status {
    Status::unknown("election: not leader")
}

fn response(header: pb::ResponseHeader, kv: KeyValue) -> LeaderResponse {
    LeaderResponse {
        header: Some(header),
        kv: Some(kv),
    }
}

async fn campaign(
    queue: Arc<WaitQueue>,
    mut request: CampaignRequest,
    mut charge: Option<Arc<Charge>>,
) -> Result<CampaignResponse, Status> {
    let lease = queue.lease(request.lease).await?;
    // A slice would keep the whole request in memory during the wait.
    request.name = Bytes::copy_from_slice(&request.name);
    let value_charge = charge.take_if(|_| request.name.len() < SMALL_BYTES);
    let grant = acquire(queue, lease, Some(request.value), value_charge).await?;
    let grant = grant.ok_or_else(not_leader)?;
    let entry = grant.entry;
    Ok(CampaignResponse {
        header: grant.joined,
        leader: Some(LeaderKey {
            name: request.name,
            key: entry.key,
            rev: entry.created,
            lease: lease.0,
        }),
    })
}

/// Changes the leader's value, if its key still exists.
async fn proclaim(
    queue: &WaitQueue,
    entry: &Entry,
    lease: LeaseId,
    value: Bytes,
) -> Result<Option<pb::ResponseHeader>, Status> {
    let response = queue.txn(entry.proclaim(lease, value)).await?;
    match response.succeeded {
        true => Ok(response.header),
        false => Err(not_leader()),
    }
}

/// Streams the current leader, each of its proclamations, then the next leader.
struct Observer {
    queue: Arc<WaitQueue>,
    /// Watch on the leader's key; `None` if the leader is not known.
    leader: Option<Events>,
    ready: VecDeque<LeaderResponse>,
}

impl Observer {
    async fn next(&mut self) -> Result<LeaderResponse, Status> {
        loop {
            if let Some(response) = self.ready.pop_front() {
                return Ok(response);
            }
            let Some(events) = &mut self.leader else {
                return self.elect().await;
            };
            match events.next().await? {
                // The watch start was compacted: continue with the current leader.
                None => self.leader = None,
                Some((revision, events)) => self.take(revision, events)?,
            }
        }
    }

    fn take(&mut self, revision: i64, events: Vec<model::pb::mvccpb::Event>) -> Result<(), Status> {
        let header = pb::ResponseHeader {
            revision,
            ..self.queue.shared.header()
        };
        for event in events {
            if event.r#type() == EventType::Delete {
                self.leader = None;
                break;
            }
            self.ready.push_back(response(header, queue::decode(event.kv)?));
        }
        Ok(())
    }

    /// Waits for a leader and starts watching its key.
    async fn elect(&mut self) -> Result<LeaderResponse, Status> {
        let (mut header, first) = self.queue.first().await?;
        let kv = match first {
            Some(kv) => kv,
            None => loop {
                if let Some(kv) = self.first_put(header.revision).await? {
                    header.revision = kv.mod_revision;
                    break kv;
                }
                let (newer, first) = self.queue.first().await?;
                header = newer;
                if let Some(kv) = first {
                    break kv;
                }
            },
        };
        self.leader = Some(self.queue.watch(pb::WatchCreateRequest {
            // A slice would keep the leader's value in memory.
            key: Bytes::copy_from_slice(&kv.key),
            start_revision: header.revision + 1,
            ..Default::default()
        }));
        Ok(response(header, kv))
    }

    /// Returns the first key put into the queue; `None` if the watch start was compacted.
    async fn first_put(&mut self, from_revision: i64) -> Result<Option<KeyValue>, Status> {
        let keys = self.queue.rules.keys();
        let mut events = self.queue.watch(pb::WatchCreateRequest {
            key: keys.start().clone(),
            range_end: keys.range_end(),
            start_revision: from_revision,
            filters: vec![FilterType::Nodelete.into()],
            ..Default::default()
        });
        let first = events.next().await?.and_then(|(_, puts)| puts.into_iter().next());
        first.map(|put| queue::decode(put.kv)).transpose()
    }
}
