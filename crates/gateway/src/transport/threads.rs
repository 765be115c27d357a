//! Accepts connections, distributes them over the RPC threads, and drains them on shutdown.
//!
//! Each accepted socket goes to the thread with the fewest connections. The kernel could distribute them
//! (SO_REUSEPORT), but it uses a hash of the addresses. etcd's clients are few and long-lived: with ten of them, one
//! thread of four would sometimes serve none.
//!
//! Each thread has its own single-threaded runtime, because a runtime that moves tasks between threads would break up the
//! batches of requests and responses. There are at most four by default, because more would take cores away from the apply
//! thread and make the batches smaller.
//!
//! As a result, one connection can't use more than one core for small requests, and handlers must not block. Password
//! checks, large JSON messages and ranges that aren't limited to 500 keys run on other threads.

use super::application::Application;
use super::client::{ConnectionGuard, Phase, Transport};
use super::connection::{AcceptedConnection, connection};
use super::slots::Slots;
use crate::error::Error;
use crate::socket::Listener;
use std::sync::Arc;
use std::thread::JoinHandle;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinSet;

/// Number of accepted sockets that can wait for an RPC thread.
const ACCEPT_QUEUE_LEN: usize = 128;
/// Threads for the large reads of one RPC thread. Each holds some memory that no client is charged for.
const BLOCKING_THREADS_MAX: usize = 64;

/// Serves the listeners until `shutdown` resolves, then drains. Each of the `applications` gets a thread.
pub(crate) async fn serve<A: Application>(
    transport: Arc<Transport>,
    applications: Vec<A>,
    listeners: Vec<Listener>,
    reserved_connections: usize,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    let options = &transport.options;
    let connection_limit = Arc::new(Semaphore::new(
        options.connections_max.clamp(1, Semaphore::MAX_PERMITS),
    ));
    let threads = Threads::start(&transport, applications)?;
    let mut tasks = JoinSet::new();
    let workers = Arc::new(threads.workers);
    // One stays free, and so a single one would be closed at once.
    let reserved = (reserved_connections / listeners.len().max(1)).max(reserved_connections.min(2));
    for listener in listeners {
        let slots = Slots::new(Arc::clone(&transport), Arc::clone(&connection_limit), reserved);
        tasks.spawn(accept(listener, slots, Arc::clone(&workers)));
    }
    // Also closes all connections if the caller drops this future.
    let closing = CloseOnDrop(&transport);
    shutdown.await;
    // Stops the accept tasks, which closes the listeners.
    tasks.shutdown().await;
    drop(workers);
    transport.phase.send_replace(Phase::Draining);
    if tokio::time::timeout(options.drain_timeout, wait_until_drained(&threads.connections))
        .await
        .is_err()
    {
        tracing::warn!("drain timeout expired; closing remaining client connections");
    }
    drop(closing);
    // The threads observe the phase at once. Their runtimes drop the remaining tasks.
    let _ = tokio::task::spawn_blocking(move || {
        threads.handles.into_iter().for_each(|thread| drop(thread.join()));
    })
    .await;
    Ok(())
}

/// Closes all connections when it is dropped.
struct CloseOnDrop<'a>(&'a Transport);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        self.0.phase.send_replace(Phase::Closed);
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

impl Threads {
    fn start<A: Application>(transport: &Arc<Transport>, applications: Vec<A>) -> Result<Threads, Error> {
        let mut threads = Threads {
            workers: Vec::new(),
            handles: Vec::new(),
            connections: Vec::new(),
        };
        for (number, application) in applications.into_iter().enumerate() {
            let (sender, incoming) = mpsc::channel(ACCEPT_QUEUE_LEN);
            let connections = Arc::new(watch::Sender::new(0));
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .max_blocking_threads(BLOCKING_THREADS_MAX)
                .build()
                .map_err(Error::Thread)?;
            let thread = Thread {
                application: Arc::new(application),
                transport: Arc::clone(transport),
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
async fn accept(mut listener: Listener, mut slots: Slots, workers: Arc<Vec<WorkerSender>>) {
    if let Some(accepts) = &mut listener.accepts
        && accepts.wait_for(|accepts| *accepts).await.is_err()
    {
        return;
    }
    while let Some((socket, slot)) = slots
        .accept(net::accept("client", || listener.socket.accept()))
        .await
    {
        let Some(worker) = workers.iter().min_by_key(|worker| *worker.connections.borrow()) else {
            return;
        };
        let accepted = AcceptedConnection {
            socket,
            protocols: listener.protocols,
            handshake: listener.handshake.clone(),
            guard: ConnectionGuard::new(&worker.connections),
            slot,
        };
        if worker.sender.send(accepted).await.is_err() {
            return;
        }
    }
}

/// One RPC thread.
struct Thread<A> {
    application: Arc<A>,
    transport: Arc<Transport>,
    connections: Arc<watch::Sender<usize>>,
}

impl<A: Application> Thread<A> {
    /// Serves connections. Returns once no more can arrive and all are closed or the drain timeout has expired.
    async fn run(self, mut incoming: mpsc::Receiver<AcceptedConnection>) {
        self.application.start();
        while let Some(accepted) = incoming.recv().await {
            let (transport, application) = (Arc::clone(&self.transport), Arc::clone(&self.application));
            let slot = Arc::clone(&accepted.slot);
            tokio::spawn(async move {
                tokio::select! {
                    biased;
                    () = connection(transport, application, accepted) => {}
                    () = slot.lost() => {}
                }
            });
        }
        let mut phase = self.transport.phase.subscribe();
        let mut connections = self.connections.subscribe();
        tokio::select! {
            _ = phase.wait_for(|phase| *phase == Phase::Closed) => {}
            _ = connections.wait_for(|count| *count == 0) => {}
        }
    }
}
