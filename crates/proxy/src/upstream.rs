//! Connections to the members of the cluster.

use crate::liveness::Liveness;
use api::status::rejected;
use http::{Request, Response};
use model::Rejection;
use model::pb::etcdserverpb::ResponseHeader;
use rand::seq::SliceRandom;
pub(crate) use rpc_client::Retry;
use rpc_client::{ChannelPool, Client, Failover, Link, Options, PooledChannel};
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tonic::body::Body;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tower::ServiceExt;

/// Interval at which the member of a call that waits is probed, if there are others.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// The cluster. All requests go to one member until that fails, so that a client reads its own writes from it.
pub(crate) struct Upstream {
    options: Options,
    failover: Failover<Member>,
    /// See [`Upstream::newest_revision`].
    newest: AtomicI64,
}

/// Kind of a call that stays open. Each kind has connections of its own, so that short calls never wait behind it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Lane {
    /// Watches and waits for locks. The proxy receives their responses at once.
    Waiting,
    /// Streams of small messages that flow as fast as their client reads, such as keep-alives.
    Relayed,
    /// The same for large results, such as snapshots.
    Bulk,
}

impl Lane {
    /// Returns a channel to a member with room for a call.
    pub(crate) async fn acquire(self, connection: &Connection) -> Result<PooledChannel, Status> {
        connection.data().pools[self as usize].acquire(connection).await
    }

    /// Returns the bytes that a member may send for one call before the proxy has read them.
    pub(crate) fn window(self) -> u32 {
        match self {
            Lane::Waiting => 2 << 20,
            Lane::Relayed => 64 << 10,
            Lane::Bulk => 1 << 20,
        }
    }

    /// Returns the number of calls that share a connection, unless the member allows fewer.
    fn calls_max(self) -> usize {
        match self {
            Lane::Waiting => 1000,
            // The requests of stalled calls, 64 KiB each, must not use up a member's window of 8 MiB for the connection.
            Lane::Relayed => 100,
            // A member that needs memory closes a connection with stalled calls, which should affect few others.
            Lane::Bulk => 8,
        }
    }
}

/// The proxy's own state for one member.
pub(crate) struct Member {
    /// Connections for calls that stay open, indexed by [`Lane`].
    pools: [ChannelPool; 3],
    liveness: Liveness,
}

impl Member {
    fn new(address: &str, options: &Options) -> Result<Member, rpc_client::Error> {
        let pool = |lane: Lane| ChannelPool::new(address, options, lane.calls_max(), lane.window());
        Ok(Member {
            pools: [pool(Lane::Waiting)?, pool(Lane::Relayed)?, pool(Lane::Bulk)?],
            liveness: Liveness::default(),
        })
    }
}

/// The connections to a member.
pub(crate) type Connection = Arc<Link<Member>>;

impl Upstream {
    /// Prepares the connections. They are opened by the first request.
    pub(crate) fn new(options: Options) -> Result<Upstream, rpc_client::Error> {
        let mut addresses = options.endpoints.clone();
        // Proxies with the same flags distribute themselves over the members.
        addresses.shuffle(&mut rand::rng());
        Ok(Upstream {
            failover: Failover::new(&addresses, &options, |address| Member::new(address, &options))?,
            newest: AtomicI64::new(0),
            options,
        })
    }

    /// Replaces the endpoints. Connections to those that remain are kept. Returns whether anything changed.
    pub(crate) fn set_endpoints(&self, addresses: &[String]) -> Result<bool, rpc_client::Error> {
        let member = |address: &str| Member::new(address, &self.options);
        self.failover.set_addresses(addresses, &self.options, member)
    }

    /// Returns a client with connections of its own, for requests of the proxy itself.
    pub(crate) async fn client(&self) -> Result<Client, rpc_client::Error> {
        let options = Options {
            endpoints: self.failover.addresses(),
            ..self.options.clone()
        };
        Client::connect(options).await
    }

    /// Forgets the newest revision, because a restore has replaced the cluster's history.
    pub(crate) fn forget_revision(&self) {
        self.newest.store(0, Ordering::Release);
    }

    /// Returns the newest revision that a client has received in a response for keys; 0 before the first one.
    pub(crate) fn newest_revision(&self) -> i64 {
        self.newest.load(Ordering::Acquire)
    }

    /// Records the revision of a response for keys. Call before the client receives it.
    pub(crate) fn record_revision(&self, header: Option<&ResponseHeader>) {
        let revision = header.map_or(0, |header| header.revision);
        // Most reads do not change it, and need not take the cache line from other threads.
        if revision > self.newest_revision() {
            self.newest.fetch_max(revision, Ordering::AcqRel);
        }
    }

    /// Returns the options of the connections.
    pub(crate) fn options(&self) -> &Options {
        &self.options
    }

    /// Returns the members, and the choice among them.
    pub(crate) fn failover(&self) -> &Failover<Member> {
        &self.failover
    }

    /// Sends a request. Repeats it at other endpoints where that is safe.
    pub(crate) async fn call<T, F>(&self, retry: Retry, call: impl Fn(Channel) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        self.call_with(retry, |connection| call(connection.channel()))
            .await
    }

    /// Like [`Upstream::call`], for calls that choose their channel.
    pub(crate) async fn call_with<T, F>(
        &self,
        retry: Retry,
        call: impl Fn(Connection) -> F,
    ) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let call = &call;
        let attempt = |connection: Connection| async move {
            tokio::select! {
                biased;
                result = call(Arc::clone(&connection)) => result,
                // The failover itself moves the other calls.
                status = self.hang(&connection), if retry == Retry::Unsent => Err(status),
            }
        };
        self.failover
            .call(retry, attempt)
            .await
            .map_err(connection_failure)
    }

    /// Waits until a member does not respond at all, while another one does. Returns the error for a call that it has
    /// received. As after a broken connection, the member may still execute that call.
    pub(crate) async fn hang(&self, connection: &Connection) -> Status {
        loop {
            self.failover.replaced(connection, PROBE_INTERVAL).await;
            // Boxed, because most calls never get here.
            if !Box::pin(connection.data().liveness.responds(connection.channel())).await {
                return rejected(Rejection::TimeoutConnectionLost);
            }
        }
    }
}

/// Sends a request. Returns the status as an error if the member cannot serve any request, so that the next one goes to
/// another member.
pub(crate) async fn send(channel: Channel, request: Request<Body>) -> Result<Response<Body>, Status> {
    let response = channel.oneshot(request).await;
    let response = response.map_err(|error| Status::from_error(Box::new(error)))?;
    match Status::from_header_map(response.headers()) {
        Some(status) if status.code() == Code::Unavailable => Err(status),
        _ => Ok(response),
    }
}

/// Returns the status that other clients report for a broken connection. Leaves the status of a member unchanged.
pub(crate) fn connection_failure(status: Status) -> Status {
    if status.source().is_none() {
        return status;
    }
    match rpc_client::Error::from(status) {
        rpc_client::Error::Rejected { message, .. } => Status::unavailable(message),
        error => Status::deadline_exceeded(error.to_string()),
    }
}
