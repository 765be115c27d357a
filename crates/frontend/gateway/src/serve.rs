//! Accepts connections, distributes them over the RPC threads, and drains them on shutdown.
//!
//! Each accepted socket goes to the thread with the fewest connections. The kernel could distribute them
//! (SO_REUSEPORT), but it uses a hash of the addresses. etcd's clients are few and long-lived: with ten of them, one
//! thread of four would sometimes serve none.

use crate::accounting::Accounting;
use crate::backpressure::Backpressure;
use crate::body::ClientBody;
use crate::http::discovery::Waiters;
use crate::metrics::{Counters, Metrics};
use crate::options::Options;
use crate::protocol::{self, Protocol, Rewound};
use crate::quorum_loss::{self, QuorumLoss};
use crate::route::Connection;
use crate::rpc::ClientVersion;
use crate::rpc_thread::RpcThread;
use crate::services::{QueryThread, SNAPSHOTS_MAX, member_status};
use crate::shared::{Phase, Shared};
use crate::slow_requests::SlowRequests;
use crate::socket::{Accepted, AllowedProtocols, ClientCertificate, Handshake, Listener, Socket};
use admission::client_identity::ClientIdentity;
use admission::memory::MemoryAccount;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::task::JoinSet;

/// Number of accepted sockets that can wait for an RPC thread.
const ACCEPT_QUEUE_LEN: usize = 128;
/// Time limit for a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Time limit for the first bytes of a connection, which identify its protocol.
const PREFACE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time limit for the headers of an HTTP/1 request.
const HTTP1_HEADERS_TIMEOUT: Duration = Duration::from_secs(30);
/// Time for the last records of the audit log to be written.
const AUDIT_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
/// Pause after a failed accept, for example because file descriptors have run out.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

/// Error that prevents the gateway from starting.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A thread or its runtime could not be started.
    #[error("cannot start a thread of the gateway")]
    Thread(#[source] io::Error),
    /// Metrics with these names are already registered.
    #[error("cannot register gateway metrics")]
    Metrics(#[from] prometheus::Error),
}

impl From<audit::Error> for Error {
    fn from(error: audit::Error) -> Error {
        match error {
            audit::Error::Thread(error) => Error::Thread(error),
            audit::Error::Metrics(error) => Error::Metrics(error),
        }
    }
}

/// Serves clients until `shutdown` resolves, then drains. While draining, no connections are accepted, and long-lived
/// streams such as watches end at once with `etcdserver: server stopped`. Other calls can finish within
/// [`Options::drain_timeout`]; connections still open after that are closed. Needs a tokio runtime for the listeners.
#[expect(
    clippy::disallowed_methods,
    reason = "an edge: the console shows how long the member has been running"
)]
pub async fn serve(
    options: Options,
    listeners: Vec<Listener>,
    node: node::Handle,
    registry: prometheus::Registry,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    let drain_timeout = options.drain_timeout;
    let (phase, phases) = watch::channel(Phase::Serving);
    let (leaderless_sender, leaderless) = watch::channel(false);
    let counters: Vec<_> = (0..options.rpc_threads.max(1))
        .map(|_| Arc::new(Counters::new()))
        .collect();
    let shared = Arc::new(Shared {
        accounting: Accounting::start(&options, &registry)?,
        metrics: Metrics::register(&registry, counters.clone(), options.call_histograms)?,
        memory: MemoryAccount::new(options.client_memory_max),
        json_calls: Arc::new(Semaphore::new(
            (options.concurrent_streams_max as usize).min(Semaphore::MAX_PERMITS),
        )),
        snapshots: Arc::new(Semaphore::new(SNAPSHOTS_MAX)),
        discovery_waiters: Waiters::new(),
        queries: QueryThread::default(),
        slow_requests: SlowRequests::default(),
        started: Instant::now(),
        options,
        registry,
        phase: phases,
        leaderless,
        quorum_loss: QuorumLoss::new(),
        defragmenting: watch::Sender::new(0),
        node,
    });
    if let Some(exchange) = &shared.options.console.exchange {
        let shared = Arc::downgrade(&shared);
        exchange.serve(Box::new(move || Some(member_status(&*shared.upgrade()?))));
    }
    let connection_limit = Arc::new(Semaphore::new(
        shared.options.connections_max.clamp(1, Semaphore::MAX_PERMITS),
    ));
    let threads = Threads::start(&shared, counters)?;

    let mut tasks = JoinSet::new();
    tasks.spawn(monitor_leader(Arc::clone(&shared), leaderless_sender));
    if let Some(timeout) = shared.options.leader_loss_timeout {
        tasks.spawn(quorum_loss::monitor(Arc::clone(&shared), timeout));
    }
    let workers = Arc::new(threads.workers);
    for listener in listeners {
        tasks.spawn(accept(
            listener,
            Arc::clone(&workers),
            Arc::clone(&connection_limit),
        ));
    }
    shutdown.await;
    // Stops the accept tasks, which closes the listeners.
    tasks.shutdown().await;
    drop(workers);
    let _ = phase.send(Phase::Draining);
    if tokio::time::timeout(drain_timeout, wait_until_drained(&threads.connections))
        .await
        .is_err()
    {
        tracing::warn!("drain timeout expired; closing remaining client connections");
    }
    let _ = phase.send(Phase::Closed);
    // The threads observe the phase at once. Their runtimes drop the remaining tasks.
    let _ = tokio::task::spawn_blocking(move || {
        threads.handles.into_iter().for_each(|thread| drop(thread.join()));
        if let Some(accounting) = &shared.accounting {
            accounting.flush(AUDIT_FLUSH_TIMEOUT);
        }
    })
    .await;
    Ok(())
}

/// Reports the loss of the leader once it has lasted so long that streams which require one should move to another
/// member.
async fn monitor_leader(shared: Arc<Shared>, leaderless: watch::Sender<bool>) {
    /// Consecutive checks without a leader, one election timeout apart, after which streams are terminated.
    const CHECKS_MAX: u32 = 3;
    let mut leaderless_checks = 0;
    let mut interval = tokio::time::interval(shared.node.election_timeout().max(Duration::from_millis(1)));
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        leaderless_checks = if shared.node.leader().is_none() {
            (leaderless_checks + 1).min(CHECKS_MAX)
        } else {
            0
        };
        leaderless.send_if_modified(|leaderless| {
            std::mem::replace(leaderless, leaderless_checks == CHECKS_MAX)
                != (leaderless_checks == CHECKS_MAX)
        });
    }
}

/// The RPC threads, as seen by the accept tasks.
struct Threads {
    workers: Vec<WorkerSender>,
    handles: Vec<JoinHandle<()>>,
    connections: Vec<Arc<watch::Sender<usize>>>,
}

/// Sends connections to one RPC thread.
struct WorkerSender {
    sender: mpsc::Sender<AcceptedConnection>,
    connections: Arc<watch::Sender<usize>>,
}

/// An accepted connection on its way to an RPC thread.
struct AcceptedConnection {
    socket: Accepted,
    protocols: AllowedProtocols,
    handshake: Handshake,
    guard: ConnectionGuard,
    connection_permit: OwnedSemaphorePermit,
}

impl Threads {
    fn start(shared: &Arc<Shared>, counters: Vec<Arc<Counters>>) -> Result<Threads, Error> {
        let mut threads = Threads {
            workers: Vec::new(),
            handles: Vec::new(),
            connections: Vec::new(),
        };
        for (number, counters) in counters.into_iter().enumerate() {
            let (sender, incoming) = mpsc::channel(ACCEPT_QUEUE_LEN);
            let connections = Arc::new(watch::Sender::new(0));
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
                .map_err(Error::Thread)?;
            let thread = Thread {
                rpc_thread: Arc::new(RpcThread::new(Arc::clone(shared), counters)),
                connections: Arc::clone(&connections),
            };
            let handle = std::thread::Builder::new()
                .name(format!("rpc-{number}"))
                .spawn(move || {
                    runtime.block_on(thread.run(incoming));
                    // Does not wait for a snapshot that is still being written.
                    runtime.shutdown_background();
                })
                .map_err(Error::Thread)?;
            threads.handles.push(handle);
            threads.connections.push(Arc::clone(&connections));
            threads.workers.push(WorkerSender { sender, connections });
        }
        Ok(threads)
    }
}

async fn wait_until_drained(connections: &[Arc<watch::Sender<usize>>]) {
    for connections in connections {
        let _ = connections.subscribe().wait_for(|count| *count == 0).await;
    }
}

/// Accepts connections from one listener and sends each to the thread with the fewest.
async fn accept(listener: Listener, workers: Arc<Vec<WorkerSender>>, connection_limit: Arc<Semaphore>) {
    loop {
        // Connections that are not accepted wait in the kernel and cost no file descriptor.
        let permit = match Arc::clone(&connection_limit).try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => {
                tracing::warn!("client connection limit reached; new connections wait in the accept backlog");
                match Arc::clone(&connection_limit).acquire_owned().await {
                    Ok(permit) => permit,
                    Err(_) => return,
                }
            }
        };
        let socket = match listener.socket.accept().await {
            Ok(socket) => socket,
            Err(error) => {
                tracing::warn!(%error, "cannot accept client connection");
                tokio::time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Some(worker) = workers.iter().min_by_key(|worker| *worker.connections.borrow()) else {
            return;
        };
        let accepted = AcceptedConnection {
            socket,
            protocols: listener.protocols,
            handshake: listener.handshake.clone(),
            guard: ConnectionGuard::new(&worker.connections),
            connection_permit: permit,
        };
        if worker.sender.send(accepted).await.is_err() {
            return;
        }
    }
}

/// Counts one open connection of a thread until dropped.
pub(crate) struct ConnectionGuard(Arc<watch::Sender<usize>>);

impl ConnectionGuard {
    fn new(connections: &Arc<watch::Sender<usize>>) -> ConnectionGuard {
        connections.send_modify(|count| *count += 1);
        ConnectionGuard(Arc::clone(connections))
    }
}

impl Drop for ConnectionGuard {
    fn drop(&mut self) {
        self.0.send_modify(|count| *count -= 1);
    }
}

/// One RPC thread.
struct Thread {
    rpc_thread: Arc<RpcThread>,
    connections: Arc<watch::Sender<usize>>,
}

impl Thread {
    /// Serves connections. Returns once no more can arrive and all are closed or the drain timeout has expired.
    async fn run(self, mut incoming: mpsc::Receiver<AcceptedConnection>) {
        let node = self.rpc_thread.shared.node.clone();
        tokio::spawn(async move { node.run_completion_queue().await });
        while let Some(accepted) = incoming.recv().await {
            tokio::spawn(connection(Arc::clone(&self.rpc_thread), accepted));
        }
        let mut phase = self.rpc_thread.shared.phase.clone();
        let mut connections = self.connections.subscribe();
        tokio::select! {
            _ = phase.wait_for(|phase| *phase == Phase::Closed) => {}
            _ = connections.wait_for(|count| *count == 0) => {}
        }
    }
}

/// Serves one connection until it closes.
async fn connection(rpc_thread: Arc<RpcThread>, accepted: AcceptedConnection) {
    let guards = Arc::new((accepted.guard, accepted.connection_permit));
    let from = accepted.socket.from();
    let ip = accepted.socket.client();
    let (socket, certificate) = match secure(accepted.socket, accepted.handshake).await {
        Ok(secured) => secured,
        // Port scans and TCP health checks connect without a handshake: warnings about them would fill the log.
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
            tracing::debug!("remote-addr" = from, %error, "rejected connection on client endpoint");
            return;
        }
        Err(error) => {
            tracing::warn!(
                "remote-addr" = from,
                error = error.to_string(),
                "rejected connection on client endpoint"
            );
            return;
        }
    };
    let mut phase = rpc_thread.shared.phase.clone();
    let memory = rpc_thread.shared.memory.connect(ip);
    let name = certificate
        .as_ref()
        .and_then(|certificate| certificate.name.as_ref());
    let identity = ClientIdentity::new(from, ip, name.map(|name| Arc::clone(&name.0)));
    let connection = Arc::new(Connection {
        rpc_thread,
        protocols: accepted.protocols,
        certificate,
        client: ClientVersion::default(),
        identity: Arc::new(identity),
        memory,
        backpressure: Arc::new(Backpressure::default()),
        guards,
    });
    let mut socket = socket;
    let detected = tokio::select! {
        detected = tokio::time::timeout(PREFACE_TIMEOUT, protocol::detect(&mut socket)) => detected,
        _ = phase.wait_for(|phase| *phase != Phase::Serving) => return,
    };
    match detected {
        Ok(Ok((Protocol::Http2, mut received))) => {
            if !quorum_loss::rejects_connection(&connection, &mut socket, &mut received).await {
                crate::http2::serve(connection, socket, received).await;
            }
        }
        Ok(Ok((Protocol::Http1, received))) => serve_http1(connection, Rewound::new(received, socket)).await,
        // Idle connections, and those that the client has closed.
        Ok(Err(_)) | Err(_) => {}
    }
}

async fn serve_http1(connection: Arc<Connection>, socket: Rewound<Socket>) {
    let mut phase = connection.rpc_thread.shared.phase.clone();
    let memory = Arc::clone(&connection.memory);
    let service = service_fn(move |request: Request<Incoming>| {
        let connection = Arc::clone(&connection);
        async move { Ok::<_, Infallible>(connection.handle(request.map(ClientBody::Http1)).await) }
    });
    let mut builder = http1::Builder::new();
    builder
        .timer(TokioTimer::new())
        .header_read_timeout(HTTP1_HEADERS_TIMEOUT);
    let mut served = pin!(
        builder
            .serve_connection(TokioIo::new(socket), service)
            .with_upgrades()
    );
    tokio::select! {
        // Connection errors are the client's concern and are not logged.
        _ = served.as_mut() => return,
        _ = phase.wait_for(|phase| *phase != Phase::Serving) => {}
        () = memory.evicted() => return,
    };
    served.as_mut().graceful_shutdown();
    tokio::select! {
        _ = served => {}
        () = memory.evicted() => {}
        _ = phase.wait_for(|phase| *phase == Phase::Closed) => {}
    }
}

async fn secure(socket: Accepted, handshake: Handshake) -> io::Result<(Socket, Option<ClientCertificate>)> {
    let socket = socket.into_socket()?;
    tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake.perform(socket)).await?
}
