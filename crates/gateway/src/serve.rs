//! Starts and stops the gateway of a member.

use crate::error::Error;
use crate::http::discovery::waiters::Waiters;
use crate::options::Options;
use crate::route::Router;
use crate::services::{SNAPSHOTS_MAX, observations_for_peer};
use crate::shared::Shared;
use crate::shared::accounting::Accounting;
use crate::shared::metrics::{Counters, Metrics};
use crate::shared::monitoring::{Exchange, Observed};
use crate::shared::opening::Opening;
use crate::shared::quorum_loss::{self, QuorumLoss};
use crate::shared::slow_requests::SlowRequests;
use crate::shared::{attribution, leader_loss, password_changes};
use crate::socket::Listener;
use crate::transport::client::Transport;
use crate::transport::threads;
use monitor::{Monitor, Recording};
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
    let resources = &options.resources;
    let transport = Transport::new(options.clone(), Arc::clone(&resources.rejections));
    transport
        .memory
        .share_with(node.watch_hub().excess_watcher_bytes());
    if let Some(used) = resources.memory_in_use {
        transport.memory.keep_process_within(resources.memory_limit, used);
    }
    let (leaderless_sender, leaderless) = watch::channel(false);
    let counters: Vec<_> = (0..options.rpc_threads.max(1))
        .map(|_| Arc::new(Counters::new()))
        .collect();
    let accounting = Accounting::start(&options, &registry)?;
    let metrics = Metrics::register(&registry, counters.clone(), options.call_histograms)?;
    let opening = || Opening::new(listeners.iter().find_map(|listener| listener.is_open.clone()));
    let observed = Arc::new(Observed {
        opening: opening(),
        phase: transport.phase.subscribe(),
        memory: Arc::clone(&transport.memory),
        certificates: Arc::clone(&transport.certificates),
        calls: metrics.calls(),
        registry: registry.clone(),
    });
    let started = Instant::now();
    let shared = Arc::new(Shared {
        accounting,
        metrics,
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
        monitor: Monitor::new(node.clone(), observed, monitor_options(&options, started)),
        load: Default::default(),
        password_changes: Default::default(),
        slow_requests: SlowRequests::default(),
        started,
        options,
        registry,
        phase: transport.phase.subscribe(),
        leaderless,
        quorum_loss: QuorumLoss::new(),
        opening: opening(),
        defragmenting: watch::Sender::new(0),
        node,
    });
    shared.memory.saturation().register(&shared.registry)?;
    shared.monitor.register(&shared.registry)?;
    answer_peers(&shared);
    let weak = Arc::downgrade(&shared);
    shared
        .node
        .maintenance()
        .count_clients_with(move || weak.upgrade().map_or(0, |shared| shared.memory.connections()));
    let mut tasks = JoinSet::new();
    tasks.spawn(leader_loss::monitor(Arc::clone(&shared), leaderless_sender));
    let recording = Recording::new(&shared.monitor);
    tasks.spawn(recording.clone().run());
    tasks.spawn(attribution::end_windows(Arc::clone(&shared)));
    tasks.spawn(password_changes::announce(Arc::clone(&shared)));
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
        shared.options.reserved_connections,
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

fn monitor_options(options: &Options, started: Instant) -> monitor::Options {
    let resources = &options.resources;
    monitor::Options {
        records: options.console,
        data_dir: resources.data_dir.clone(),
        memory_limit: resources.memory_limit as u64,
        listed_members: resources.listed_members.clone(),
        service_prefixes: options.service_prefixes.clone(),
        peers: resources
            .exchange
            .clone()
            .map(|exchange| Box::new(Exchange(exchange)) as _),
        rejections: Arc::clone(&resources.rejections),
        started,
    }
}

/// Lets the consoles of the other members ask this one, for as long as it runs.
fn answer_peers(shared: &Arc<Shared>) {
    let Some(exchange) = &shared.options.resources.exchange else {
        return;
    };
    let monitor = Arc::downgrade(&shared.monitor);
    exchange.serve_health(Box::new(move || Some(monitor.upgrade()?.member_health())));
    let weak = Arc::downgrade(shared);
    exchange.serve_observations(Box::new(move |request| {
        let shared = weak.upgrade();
        Box::pin(async move { observations_for_peer(&*shared?, request).await })
    }));
    let monitor = Arc::downgrade(&shared.monitor);
    exchange.serve(Box::new(move || Some(monitor.upgrade()?.member_status())));
}
