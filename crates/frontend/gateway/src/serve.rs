//! Starts and stops the gateway of a member.

use crate::error::Error;
use crate::http::discovery::waiters::Waiters;
use crate::options::{MoreOptions, Options};
use crate::route::Router;
use crate::services::{Recording, SNAPSHOTS_MAX, member_status, observations_for_peer};
use crate::shared::Shared;
use crate::shared::accounting::Accounting;
use crate::shared::health::ProblemCollector;
use crate::shared::leader_loss;
use crate::shared::metrics::{Counters, Metrics};
use crate::shared::opening::Opening;
use crate::shared::quorum_loss::{self, QuorumLoss};
use crate::shared::slow_requests::SlowRequests;
use crate::socket::Listener;
use crate::transport::client::Transport;
use crate::transport::threads;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Semaphore, watch};
use tokio::task::JoinSet;

/// Time for the last records of the audit log to be written.
const AUDIT_FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves clients until `shutdown` resolves, then drains. While draining, no connections are accepted, and long-lived
/// streams such as watches end at once with `etcdserver: server stopped`. Other calls can finish within
/// [`Options::drain_timeout`]; connections still open after that are closed. Needs a tokio runtime for the listeners.
pub async fn serve(
    options: Options,
    listeners: Vec<Listener>,
    node: node::Handle,
    registry: prometheus::Registry,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    serve_with(
        options,
        MoreOptions::default(),
        listeners,
        node,
        registry,
        shutdown,
    )
    .await
}

/// Like [`serve`], with further options.
#[doc(hidden)]
#[expect(
    clippy::disallowed_methods,
    reason = "an edge: the console shows how long the member has been running"
)]
pub async fn serve_with(
    options: Options,
    more: MoreOptions,
    listeners: Vec<Listener>,
    node: node::Handle,
    registry: prometheus::Registry,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    let transport = Transport::new(options.clone());
    transport
        .memory
        .share_with(node.watch_hub().excess_watcher_bytes());
    if let Some(used) = more.memory_in_use {
        transport.memory.keep_process_within(more.memory_limit, used);
    }
    let (leaderless_sender, leaderless) = watch::channel(false);
    let counters: Vec<_> = (0..options.rpc_threads.max(1))
        .map(|_| Arc::new(Counters::new()))
        .collect();
    let shared = Arc::new(Shared {
        accounting: Accounting::start(&options, &registry)?,
        metrics: Metrics::register(&registry, counters.clone(), options.call_histograms)?,
        memory: Arc::clone(&transport.memory),
        json_calls: Arc::new(Semaphore::new(
            (options.concurrent_streams_max as usize).min(Semaphore::MAX_PERMITS),
        )),
        snapshots: Arc::new(Semaphore::new(SNAPSHOTS_MAX)),
        discovery_waiters: Waiters::new(),
        #[cfg(feature = "console")]
        queries: Default::default(),
        #[cfg(feature = "console")]
        previews: Default::default(),
        recorder: Default::default(),
        load: Default::default(),
        slow_requests: SlowRequests::default(),
        started: Instant::now(),
        options,
        more,
        registry,
        phase: transport.phase.subscribe(),
        leaderless,
        quorum_loss: QuorumLoss::new(),
        health: Default::default(),
        opening: Opening::new(listeners.iter().find_map(|listener| listener.is_open.clone())),
        defragmenting: watch::Sender::new(0),
        node,
    });
    shared.memory.saturation().register(&shared.registry)?;
    ProblemCollector::register(&shared)?;
    if let Some(exchange) = &shared.options.console.exchange {
        let weak = Arc::downgrade(&shared);
        exchange.serve_health(Box::new(move || Some(weak.upgrade()?.member_health())));
        let weak = Arc::downgrade(&shared);
        exchange.serve_observations(Box::new(move |request| {
            let shared = weak.upgrade();
            Box::pin(async move { observations_for_peer(&*shared?, request).await })
        }));
        let shared = Arc::downgrade(&shared);
        exchange.serve(Box::new(move || Some(member_status(&*shared.upgrade()?))));
    }
    let weak = Arc::downgrade(&shared);
    shared
        .node
        .count_clients_with(move || weak.upgrade().map_or(0, |shared| shared.memory.connections()));
    let mut tasks = JoinSet::new();
    tasks.spawn(leader_loss::monitor(Arc::clone(&shared), leaderless_sender));
    let recording = Recording::new(&shared);
    tasks.spawn(recording.clone().run());
    if let Some(timeout) = shared.options.leader_loss_timeout {
        tasks.spawn(quorum_loss::monitor(Arc::clone(&shared), timeout));
    }
    let router = |counters| Router::new(Arc::clone(&shared), counters);
    let routers = counters.into_iter().map(router).collect();
    let shutdown = async {
        shutdown.await;
        tasks.shutdown().await;
    };
    threads::serve(
        transport,
        routers,
        listeners,
        shared.more.reserved_connections,
        shutdown,
    )
    .await?;
    recording.finish().await;
    let _ = tokio::task::spawn_blocking(move || {
        if let Some(accounting) = &shared.accounting {
            accounting.flush(AUDIT_FLUSH_TIMEOUT);
        }
    })
    .await;
    Ok(())
}
