//! Connections to the members of the cluster.

use client::{ChannelPool, Client, Options, PooledChannel, is_unprocessed, open_channel};
use http::{Request, Response};
use model::pb::etcdserverpb::ResponseHeader;
use parking_lot::RwLock;
use rand::seq::SliceRandom;
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;
use tonic::body::Body;
use tonic::transport::Channel;
use tonic::{Code, Status};
use tower::ServiceExt;

/// Attempts of one request, as in etcd's client. There is a pause after each round of the endpoints.
const ATTEMPTS_MAX: usize = 100;
const PAUSE: Duration = Duration::from_millis(25);

/// Whether a request may be sent again after a failure that leaves its outcome unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Retry {
    /// Always: the request only reads.
    Idempotent,
    /// Only if no member can have received it.
    Unsent,
}

/// The cluster. All requests go to one member until that fails, so that a client reads its own writes from it.
pub struct Upstream {
    options: Options,
    endpoints: RwLock<Arc<[Arc<Endpoint>]>>,
    /// Number of failures; selects the endpoint.
    current: AtomicUsize,
    /// See [`Upstream::newest_revision`].
    newest: AtomicI64,
}

/// Kind of a call that stays open. Each kind has connections of its own, so that short calls never wait behind it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Lane {
    /// Watches and waits for locks. The proxy receives their responses at once.
    Waiting,
    /// Streams of small messages that flow as fast as their client reads, such as keep-alives.
    Relayed,
    /// The same for large results, such as snapshots.
    Bulk,
}

impl Lane {
    /// Returns the bytes that a member may send for one call before the proxy has read them.
    pub fn window(self) -> u32 {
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

struct Endpoint {
    address: String,
    /// Connection for all short calls.
    channel: Channel,
    /// Indexed by [`Lane`].
    pools: [ChannelPool; 3],
}

impl Endpoint {
    fn new(address: &str, options: &Options) -> Result<Endpoint, client::Error> {
        let pool = |lane: Lane| ChannelPool::new(address, options, lane.calls_max(), lane.window());
        Ok(Endpoint {
            address: address.to_owned(),
            channel: open_channel(address, options)?,
            pools: [pool(Lane::Waiting)?, pool(Lane::Relayed)?, pool(Lane::Bulk)?],
        })
    }
}

/// The connections to the member that the proxy uses.
#[derive(Clone)]
pub struct Connection {
    endpoint: Arc<Endpoint>,
    /// Value of [`Upstream::current`], for [`Upstream::skip`].
    turn: usize,
}

impl Connection {
    /// Returns the address of the member.
    pub fn address(&self) -> &str {
        &self.endpoint.address
    }

    /// Returns the channel that all short calls share.
    pub fn channel(&self) -> Channel {
        self.endpoint.channel.clone()
    }

    /// Returns a channel with room for a call that stays open.
    pub async fn acquire(&self, lane: Lane) -> Result<PooledChannel, Status> {
        self.endpoint.pools[lane as usize].acquire().await
    }
}

impl Upstream {
    /// Prepares the connections. They are opened by the first request.
    pub fn new(options: Options) -> Result<Upstream, client::Error> {
        let upstream = Upstream {
            endpoints: RwLock::new(Arc::from(Vec::new())),
            current: AtomicUsize::new(0),
            newest: AtomicI64::new(0),
            options,
        };
        let mut addresses = upstream.options.endpoints.clone();
        // Proxies with the same flags distribute themselves over the members.
        addresses.shuffle(&mut rand::rng());
        upstream.set_endpoints(&addresses)?;
        Ok(upstream)
    }

    /// Returns the addresses of the endpoints.
    pub fn addresses(&self) -> Vec<String> {
        let endpoints = self.endpoints.read().clone();
        endpoints
            .iter()
            .map(|endpoint| endpoint.address.clone())
            .collect()
    }

    /// Replaces the endpoints. Connections to those that remain are kept. Returns whether anything changed.
    pub fn set_endpoints(&self, addresses: &[String]) -> Result<bool, client::Error> {
        let old = self.endpoints.read().clone();
        let known = |address: &String| old.iter().find(|endpoint| endpoint.address == *address);
        if addresses.is_empty()
            || addresses.len() == old.len() && addresses.iter().all(|a| known(a).is_some())
        {
            return Ok(false);
        }
        let endpoints = addresses.iter().map(|address| match known(address) {
            Some(endpoint) => Ok(endpoint.clone()),
            None => Endpoint::new(address, &self.options).map(Arc::new),
        });
        let endpoints = endpoints.collect::<Result<Arc<[_]>, client::Error>>()?;
        *self.endpoints.write() = endpoints;
        Ok(true)
    }

    /// Returns a client with connections of its own, for requests of the proxy itself.
    pub async fn client(&self) -> Result<Client, client::Error> {
        let options = Options {
            endpoints: self.addresses(),
            ..self.options.clone()
        };
        Client::connect(options).await
    }

    /// Returns the newest revision that a client has received in a response for keys; 0 before the first one.
    pub fn newest_revision(&self) -> i64 {
        self.newest.load(Ordering::Acquire)
    }

    /// Records the revision of a response for keys. Call before the client receives it.
    pub fn record_revision(&self, header: Option<&ResponseHeader>) {
        let revision = header.map_or(0, |header| header.revision);
        // Most reads do not change it, and need not take the cache line from other threads.
        if revision > self.newest_revision() {
            self.newest.fetch_max(revision, Ordering::AcqRel);
        }
    }

    /// Returns the options of the connections.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Returns the number of endpoints.
    pub fn len(&self) -> usize {
        self.endpoints.read().len()
    }

    /// Returns the connection for the next request.
    pub fn connection(&self) -> Connection {
        let endpoints = self.endpoints.read();
        let turn = self.current.load(Ordering::Relaxed);
        Connection {
            endpoint: Arc::clone(&endpoints[turn % endpoints.len()]),
            turn,
        }
    }

    /// Uses another endpoint for the next requests, because this one failed.
    pub fn skip(&self, failed: &Connection) {
        // Has no effect if another request has already switched.
        _ = self.current.compare_exchange(
            failed.turn,
            failed.turn.wrapping_add(1),
            Ordering::Relaxed,
            Ordering::Relaxed,
        );
    }

    /// Sends a request. Repeats it at other endpoints where that is safe.
    pub async fn call<T, F>(&self, retry: Retry, call: impl Fn(Channel) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        self.call_with(retry, |connection| call(connection.channel()))
            .await
    }

    /// Like [`Upstream::call`], for calls that choose their channel.
    pub async fn call_with<T, F>(&self, retry: Retry, call: impl Fn(Connection) -> F) -> Result<T, Status>
    where
        F: Future<Output = Result<T, Status>>,
    {
        let mut attempts = 0;
        loop {
            let connection = self.connection();
            let (is_unprocessed, status) = match call(connection.clone()).await {
                Ok(response) => return Ok(response),
                Err(status) => (is_unprocessed(&status), connection_failure(status)),
            };
            if status.code() != Code::Unavailable {
                return Err(status);
            }
            // Also if the request is not repeated: the next one should not reach a member without a leader again.
            self.skip(&connection);
            attempts += 1;
            if retry == Retry::Unsent && !is_unprocessed || attempts >= ATTEMPTS_MAX {
                return Err(status);
            }
            if attempts % self.len() == 0 {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
}

/// Sends a request. Returns the status as an error if the member cannot serve any request, so that the next one goes to
/// another member.
pub async fn send(channel: Channel, request: Request<Body>) -> Result<Response<Body>, Status> {
    let response = channel.oneshot(request).await;
    let response = response.map_err(|error| Status::from_error(Box::new(error)))?;
    match Status::from_header_map(response.headers()) {
        Some(status) if status.code() == Code::Unavailable => Err(status),
        _ => Ok(response),
    }
}

/// Returns the status that other clients report for a broken connection. Leaves the status of a member unchanged.
pub fn connection_failure(status: Status) -> Status {
    if status.source().is_none() {
        return status;
    }
    match client::Error::from(status) {
        client::Error::Rejected { message, .. } => Status::unavailable(message),
        error => Status::deadline_exceeded(error.to_string()),
    }
}
