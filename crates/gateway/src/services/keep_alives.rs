//! Keep-alive stream: renews leases in batches, in the order of the requests unless one of them must wait.
//!
//! Requests are also received while a batch is on its way to the leader. HTTP/2 closes a connection on which too many
//! small messages wait, and all watches and leases of the client would be lost with it.

use super::renewal_queue::{Numbered, RenewalQueue};
use crate::shared::Shared;
use crate::shared::attribution::{address_of, lease_client};
use crate::shared::caller::Credentials;
use crate::shared::library::Library;
use crate::shared::rejected_calls::kind_of;
use crate::status::{rejected, status};
use crate::transport::client::Phase;
use admission::client_identity::ClientIdentity;
use admission::memory::{Charge, ConnectionMemory};
use futures::Stream;
use model::pb::etcdserverpb as pb;
use model::{LeaseId, Rejection};
use node::BoxFuture;
use node::attribution::{LeaseClient, Usage};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use support::quoting::Name;
use telemetry::rejections::{Kind, Rejected, User};
use tokio::time::Instant;
use tonic::{Request, Status, Streaming};

/// Number of requests that may wait within the memory that each call is charged for.
const WAITING_FREE: usize = 256;
/// Maximum number of requests that may wait. Their memory is charged to the client.
const WAITING_MAX: usize = 1 << 16;
/// A client that pauses this long renews on a timer, so a short delay does not slow it down.
const PAUSE_MIN: Duration = Duration::from_millis(400);

/// Responses of a keep-alive stream.
pub(super) struct KeepAlives {
    shared: Arc<Shared>,
    credentials: Credentials,
    /// The client, with the user of its last renewal.
    client: Arc<LeaseClient>,
    identity: Option<Arc<ClientIdentity>>,
    address: Box<str>,
    library: Library,
    memory: Option<Arc<ConnectionMemory>>,
    requests: Streaming<pb::LeaseKeepAliveRequest>,
    /// Set once the client has sent all requests: `Err` if the stream broke.
    end: Option<Result<(), Status>>,
    /// Leases that wait for their renewal.
    waiting: RenewalQueue<Result<Renewed, Status>>,
    /// Charge for more than [`WAITING_FREE`] of them.
    charge: Option<Charge>,
    /// Time of the last renewal, and the shortest TTL in it.
    renewed: Option<(Instant, Duration)>,
    responses: VecDeque<pb::LeaseKeepAliveResponse>,
}

type Renewed = (Vec<pb::LeaseKeepAliveResponse>, Arc<LeaseClient>);

impl KeepAlives {
    pub(crate) fn new(
        shared: Arc<Shared>,
        request: Request<Streaming<pb::LeaseKeepAliveRequest>>,
    ) -> KeepAlives {
        KeepAlives {
            waiting: RenewalQueue::new(shared.node.election_timeout() / 2),
            shared,
            address: address_of(&request).into(),
            library: Library::from_headers(request.metadata().as_ref()),
            credentials: Credentials::of(&request),
            client: lease_client(&request),
            identity: request.extensions().get().cloned(),
            memory: request.extensions().get::<Arc<ConnectionMemory>>().cloned(),
            requests: request.into_inner(),
            end: None,
            charge: None,
            renewed: None,
            responses: VecDeque::new(),
        }
    }

    /// Receives the requests that have arrived, as far as there is room.
    fn receive(&mut self, cx: &mut Context<'_>) {
        while self.end.is_none() && self.has_room() {
            let Poll::Ready(request) = Pin::new(&mut self.requests).poll_next(cx) else {
                return;
            };
            match request {
                Some(Ok(request)) => self.waiting.push(LeaseId(request.id)),
                Some(Err(status)) => {
                    if status.code() != tonic::Code::Cancelled {
                        self.shared.metrics.stream_receive_failed("lease-keepalive");
                    }
                    self.end = Some(Err(status));
                }
                None => self.end = Some(Ok(())),
            }
        }
    }

    fn has_room(&mut self) -> bool {
        if self.waiting.len() < WAITING_FREE {
            if self.charge.take().is_some() {
                self.waiting.shrink_to(WAITING_FREE);
            }
            return true;
        }
        if self.charge.is_none()
            && let Some(memory) = &self.memory
        {
            self.charge = memory.charge(WAITING_MAX * size_of::<Numbered>()).ok();
        }
        self.charge.is_some() && self.waiting.len() < WAITING_MAX
    }

    /// Tells the operator of a client that is about to lose a lease because of its credentials.
    fn report(&self, lease: LeaseId, status: &Status) {
        let kind = match kind_of(status) {
            None => return,
            Some(Kind::Token) if self.library.logs_in_for_streams() => Kind::Token,
            Some(_) => Kind::Credentials,
        };
        self.shared.options.resources.rejections.record(Rejected {
            kind,
            request: "lease renewal",
            keys: None,
            user: self.rejected_user(lease),
            address: &self.address,
            reason: status.message(),
        });
    }

    fn rejected_user(&self, lease: LeaseId) -> User {
        let user = match (self.shared.identify_now(&self.credentials), &self.credentials) {
            (Some(Ok(caller)), _) => caller.username,
            (_, Credentials::Token(token)) => self
                .shared
                .options
                .resources
                .rejections
                .user_of_dead_token(token, self.client.user()),
            _ => String::new(),
        };
        if !user.is_empty() {
            return User::Existing(Name::new(&user));
        }
        let owner = self.shared.node.ledger().lock().owner(lease, 0, Duration::ZERO);
        let owner = owner.filter(|owner| !owner.user.is_empty());
        User::Unknown {
            lease_owner: owner.map(|owner| Name::new(&owner.user)),
        }
    }

    fn renew(&self, batch: &[Numbered]) -> BoxFuture<Result<Renewed, Status>> {
        let ids: Vec<LeaseId> = batch.iter().map(|(_, id)| *id).collect();
        let (shared, credentials) = (Arc::clone(&self.shared), self.credentials.clone());
        // A client that is late must not lose its lease in the queue.
        let margin = shared.node.election_timeout() / 2;
        let can_wait = self
            .renewed
            .is_some_and(|(time, ttl)| (PAUSE_MIN..ttl.saturating_sub(margin)).contains(&time.elapsed()));
        let (client, identity) = (Arc::clone(&self.client), self.identity.clone());
        Box::pin(async move {
            let caller = shared.identify(&credentials).await?;
            if let Some(identity) = &identity {
                let usage = Usage {
                    requests: ids.len() as u64,
                    ..Usage::default()
                };
                shared.load.count(identity, &caller.username, b"", usage);
            }
            // Must be read before the renewal. A lease reported as alive must not have been revoked at a revision below
            // the one in the header.
            let header = shared.header();
            let ttls = match can_wait {
                true => shared.node.leases().renew_periodic(&ids, &caller).await,
                false => shared.node.leases().renew(&ids, &caller).await,
            };
            let ttls = ttls.map_err(status)?;
            let client = client.with_user(&caller.username);
            let alive = ids.iter().zip(&ttls).filter(|(_, ttl)| **ttl > 0);
            shared.note_owner(&client, alive.map(|(id, _)| *id), true);
            let response = |(id, ttl): (&LeaseId, i64)| pb::LeaseKeepAliveResponse {
                header: Some(header),
                id: id.0,
                ttl,
            };
            Ok((ids.iter().zip(ttls).map(response).collect(), client))
        })
    }
}

impl Stream for KeepAlives {
    type Item = Result<pb::LeaseKeepAliveResponse, Status>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let this = self.get_mut();
        this.receive(cx);
        loop {
            if let Some(response) = this.responses.pop_front() {
                return Poll::Ready(Some(Ok(response)));
            }
            if let Poll::Ready((batch, renewed)) = this.waiting.poll_result(cx) {
                match renewed {
                    Ok((responses, client)) => {
                        this.client = client;
                        let ttls = responses.iter().map(|response| response.ttl.max(0) as u64);
                        this.renewed = ttls.min().map(|ttl| (Instant::now(), Duration::from_secs(ttl)));
                        let answers = batch.into_iter().zip(responses);
                        let new = answers.filter(|(request, _)| this.waiting.remove(*request));
                        this.responses = new.map(|(_, response)| response).collect();
                        if *this.shared.phase.borrow() != Phase::Serving {
                            this.end.get_or_insert(Err(rejected(Rejection::Stopped)));
                        }
                    }
                    Err(status) => {
                        this.report(batch[0].1, &status);
                        this.waiting.clear();
                        this.end = Some(Ok(()));
                        return Poll::Ready(Some(Err(status)));
                    }
                }
            } else if let Poll::Ready(batch) = this.waiting.poll_batch(cx) {
                let renewal = this.renew(&batch);
                this.waiting.start(batch, renewal);
            } else if this.waiting.len() > 0 {
                return Poll::Pending;
            } else {
                return match this.end.replace(Ok(())) {
                    Some(Ok(())) => Poll::Ready(None),
                    Some(Err(status)) => Poll::Ready(Some(Err(status))),
                    None => {
                        this.end = None;
                        Poll::Pending
                    }
                };
            }
        }
    }
}
