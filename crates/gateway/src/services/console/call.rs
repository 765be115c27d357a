//! The one way in which the member runs a query of the console: it checks the caller, charges the memory to the caller's
//! connection, and runs one slice at a time.

use crate::messages::responses::Responses;
use crate::services::range_stream::read_error;
use crate::shared::Shared;
use crate::shared::caller::Credentials;
use crate::shared::turns::Client;
use crate::status::{rejected, status};
use admission::memory::{Charge, ConnectionMemory};
use console::pb::{Change, RevisionTime, SearchRequest};
use console::{Descriptors, Host, Leases, Matcher, Query, QueryError, Step};
use futures::{StreamExt, stream};
use model::pb::etcdserverpb::ResponseHeader;
use model::{KeyRange, LeaseId, Rejection};
use node::Caller;
use prost::Message;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tonic::{Request, Response, Status};

/// Time after which a query pauses for the others.
const SLICE_TIME: Duration = Duration::from_millis(10);

/// A call whose caller is known.
pub(super) struct Call {
    shared: Arc<Shared>,
    credentials: Credentials,
    memory: Arc<ConnectionMemory>,
    client: Client,
}

impl Call {
    /// Identifies the caller of a request. Returns the call and the message.
    pub(crate) async fn open<T>(shared: &Arc<Shared>, request: Request<T>) -> Result<(Call, T), Status> {
        let user = shared.caller(&request).await?.username;
        let memory = request.extensions().get::<Arc<ConnectionMemory>>().cloned();
        let memory =
            memory.ok_or_else(|| Status::internal("internal error: the query has no memory account"))?;
        let address: Option<IpAddr> = memory.client();
        let call = Call {
            shared: Arc::clone(shared),
            credentials: Credentials::of(&request),
            client: if user.is_empty() {
                Client::Address(address)
            } else {
                Client::User(user)
            },
            memory,
        };
        Ok((call, request.into_inner()))
    }

    /// Returns whose turn this call takes.
    pub(super) fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the host for the query of this call.
    pub(crate) fn host(&self) -> Result<Box<dyn Host>, Status> {
        Ok(Box::new(MemberHost {
            shared: Arc::clone(&self.shared),
            charge: self.memory.charge(0)?,
        }))
    }

    /// Returns the leases of this member.
    pub(crate) fn leases(&self) -> Box<dyn Leases> {
        Box::new(MemberLeases(self.shared.node.clone()))
    }

    /// Runs work that cannot pause, so that only the caller's own queries wait for it.
    pub(super) async fn alone<R: Send + 'static>(
        &self,
        work: impl FnOnce() -> R + Send + 'static,
    ) -> Result<R, Status> {
        let turn = self.shared.queries.turn(&self.client).await;
        let task = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            work()
        });
        task.await
            .map_err(|_| Status::internal("internal error: the query failed"))
    }

    /// Compiles the pattern of a search. That can take seconds, so the caller must be allowed to read some of its keys.
    pub(crate) async fn matcher(&self, request: &SearchRequest) -> Result<Matcher, Status> {
        let keys = KeyRange::prefix(request.prefix.clone());
        if self
            .shared
            .node
            .keys()
            .readable(&keys, &self.caller().await?)
            .is_err()
        {
            // The permission may be newer than this member's state.
            if !request.serializable {
                self.catch_up().await?;
            }
            self.shared
                .node
                .keys()
                .readable(&keys, &self.caller().await?)
                .map_err(status)?;
        }
        let (memory, request) = (Arc::clone(&self.memory), request.clone());
        let compile = move || {
            let _charge = memory.charge(Matcher::preparation_bytes(&request.query))?;
            let matcher = Matcher::new(&request.query, request.regex, request.case_sensitive);
            matcher.map_err(|error| Status::invalid_argument(error.to_string()))
        };
        self.alone(compile).await?
    }

    /// Runs a query that has one response.
    pub(crate) async fn unary<R: Message + 'static>(
        &self,
        query: Result<Query<R>, QueryError>,
    ) -> Result<Response<R>, Status> {
        let (mut query, mut step) = self.begin(query).await?;
        loop {
            match step {
                Step::Done(response) | Step::Response(response) => return Ok(Response::new(response)),
                Step::Paused => (query, step) = self.slice(query).await?,
            }
        }
    }

    /// Runs a query as fast as its client takes the responses.
    pub(crate) async fn stream<R: Message + 'static>(
        self,
        query: Result<Query<R>, QueryError>,
    ) -> Result<Response<Responses<R>>, Status> {
        // Many clients expect the errors of a request before its responses.
        let (query, first) = self.begin(query).await?;
        // The query is kept after its last response too, because it holds the charge for that response.
        let responses = stream::try_unfold(
            (self, query, first, false),
            |(call, mut query, mut step, is_done)| async move {
                if is_done {
                    return Ok(None);
                }
                loop {
                    match step {
                        Step::Response(response) => {
                            return Ok(Some((response, (call, query, Step::Paused, false))));
                        }
                        Step::Done(response) => {
                            return Ok(Some((response, (call, query, Step::Paused, true))));
                        }
                        Step::Paused => (query, step) = call.slice(query).await?,
                    }
                }
            },
        );
        Ok(Response::new(responses.boxed()))
    }

    /// Looks up each item, in slices like a query. Returns what `find` has found.
    pub(super) async fn look_up<T: Send + 'static, R: Send + 'static>(
        &self,
        items: Vec<T>,
        find: fn(&Shared, &Caller, T) -> Result<Option<R>, Status>,
    ) -> Result<Vec<R>, Status> {
        let (mut items, mut found) = (items.into_iter(), Vec::new());
        while !items.as_slice().is_empty() {
            let turn = self.shared.queries.turn(&self.client).await;
            let caller = self.caller().await?;
            let shared = Arc::clone(&self.shared);
            let slice = move || {
                let _turn = turn;
                let end = shared.started.elapsed() + SLICE_TIME;
                for item in items.by_ref() {
                    found.extend(find(&shared, &caller, item)?);
                    if shared.started.elapsed() >= end {
                        break;
                    }
                }
                Ok::<_, Status>((items, found))
            };
            (items, found) = self.shared.queries.run(slice).await??;
        }
        Ok(found)
    }

    /// Identifies the caller again, because users and roles can change during a call.
    pub(super) async fn caller(&self) -> Result<Caller, Status> {
        let caller = self.shared.identify(&self.credentials).await?;
        self.shared
            .node
            .logins()
            .authorize_user(&caller)
            .map_err(status)?;
        Ok(caller)
    }

    /// Charges memory to the caller's connection.
    pub(super) fn charge(&self, bytes: usize) -> Result<Charge, Status> {
        self.memory.charge(bytes)
    }

    /// Waits until all earlier writes are visible here.
    pub(super) async fn catch_up(&self) -> Result<(), Status> {
        if !self.shared.node.is_voter_or_replica() {
            return Err(rejected(Rejection::NotSupportedForLearner));
        }
        self.shared.node.read_barrier().await.map_err(status)
    }

    /// Waits until all earlier writes are visible here, and runs the first slice.
    async fn begin<R: Message + 'static>(
        &self,
        query: Result<Query<R>, QueryError>,
    ) -> Result<(Query<R>, Step<R>), Status> {
        let query = query.map_err(failure)?;
        if !query.is_serializable() {
            self.catch_up().await?;
        }
        self.slice(query).await
    }

    async fn slice<R: Message + 'static>(&self, mut query: Query<R>) -> Result<(Query<R>, Step<R>), Status> {
        let Shared { queries, node, .. } = &*self.shared;
        let turn = queries.turn(&self.client).await;
        // Checked before each slice, because permissions can change. A new view each time, because an old one prevents
        // compaction from removing its data.
        let caller = self.caller().await?;
        let keys = node.keys().readable(query.range(), &caller).map_err(status)?;
        let view = node.view();
        let slice = move || {
            let _turn = turn;
            let step = query.slice(view, keys, SLICE_TIME).map_err(failure)?;
            Ok((query, step))
        };
        queries.run(slice).await?
    }
}

fn failure(error: QueryError) -> Status {
    match error {
        QueryError::Store(error) => read_error(error),
        error => Status::invalid_argument(error.to_string()),
    }
}

struct MemberHost {
    shared: Arc<Shared>,
    charge: Charge,
}

impl Host for MemberHost {
    fn now(&self) -> Duration {
        self.shared.started.elapsed()
    }

    fn charge(&self, bytes: usize) -> Result<(), Rejection> {
        if bytes > self.shared.memory.limit() {
            return Err(Rejection::ResponseTooLarge);
        }
        self.charge.resize(bytes).map_err(|_| Rejection::TooManyRequests)
    }

    fn header(&self) -> ResponseHeader {
        self.shared.header()
    }

    fn descriptors(&self) -> Option<Descriptors> {
        self.shared.options.resources.descriptors.clone()
    }

    fn times(&self, changes: &[Change]) -> Vec<RevisionTime> {
        self.shared.monitor.times(changes)
    }
}

struct MemberLeases(node::Handle);

impl Leases for MemberLeases {
    fn list(
        &self,
        reserve: &mut dyn FnMut(usize) -> Result<(), QueryError>,
    ) -> Result<Vec<LeaseId>, QueryError> {
        let count = self.0.leases().read(|leases| leases.len());
        reserve(count)?;
        // The order of the leases, which depends on the time, does not matter.
        Ok(self.0.leases().read(|leases| leases.leases(Duration::ZERO)))
    }

    fn keys(
        &self,
        leases: &[LeaseId],
        visit: &mut dyn FnMut(LeaseId, &[u8]) -> bool,
    ) -> Result<(), QueryError> {
        for lease in leases {
            // Locked for each lease separately: applying entries needs the lock too.
            self.0
                .leases()
                .read(|leases| leases.all_keys(*lease, |key| visit(*lease, key)));
        }
        Ok(())
    }
}
