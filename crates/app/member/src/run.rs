//! Runs a member: starts listeners, raft and the client gateway, and stops them in reverse order.

use crate::bootstrap;
use crate::continuous_backup::ContinuousBackup;
use crate::etcd_database::{Converter, backup_source};
use crate::fd_budget::FdBudget;
use crate::foundings::{self, Foundings};
use crate::listeners::Listeners;
use crate::metrics;
use crate::notify::ServiceManager;
use crate::occupancy::Occupancy;
use crate::peer_bridge::{PeerClient, PeerRequestHandler, StatusBridge};
use crate::replacement::JoinHandler;
use crate::signal;
use crate::traces::TraceExport;
use crate::{data_dir, mixed_cluster, restore_on_start, store, system_memory};
use anyhow::Context;
use config::address::texts;
use config::command_line::{ETCD_VERSION, VERSION};
use config::{AutoCompaction, Config};
use futures::StreamExt;
use node::SnapshotSource;
use peer::Identity;
use rafthttp::{MixedOptions, Peers};
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tracing::{info, warn};

/// Maximum time between flushes of the store. Bounds the part of the log that is replayed after a crash.
const FLUSH_AGE: Duration = Duration::from_secs(60);
/// Time for remaining connections and tasks to end when the process stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs a member until it receives a signal (returns its number), is removed from the cluster (`None`), or fails.
pub fn run(config: Config) -> anyhow::Result<Option<i32>> {
    run_in(config, Occupancy::Alone)
}

/// Like [`run`], in a process that may contain further members.
pub fn run_in(config: Config, process: Occupancy) -> anyhow::Result<Option<i32>> {
    // For listeners, peer connections and the node's background tasks. The gateway serves clients on its own runtimes.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .thread_name("quorate")
        .enable_all()
        .build()
        .context("cannot start threads")?;
    let result = runtime.block_on(serve(&config, process));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    result.map_err(|error| data_dir::explain(error, &config))
}

async fn serve(config: &Config, mut process: Occupancy) -> anyhow::Result<Option<i32>> {
    let service = match process.is_shared() {
        true => ServiceManager::default(),
        false => ServiceManager::from_environment(),
    };
    log_start(config);
    let descriptors = read_descriptors(config)?;
    data_dir::prepare(config)?;
    let fd_budget = FdBudget::allocate(process.members())?;
    let listeners = Listeners::open(config)?;
    let open_store = store::opener(config.storage, fd_budget.store)?;
    let tokens = Arc::new(auth::Tokens::open(&config.auth_token, config.auth_token_ttl)?);
    let registry = metrics::registry(config)?;
    let backup = config.backup.as_ref();
    let backup = backup
        .map(|settings| ContinuousBackup::new(settings, &registry))
        .transpose()?;
    let connector = listeners.connector;
    let mut incoming = futures::stream::select_all(listeners.peers).boxed();
    // Restoring or importing gigabytes takes longer than systemd's start timeout.
    let extension = service.extend_start();
    let start = restore_on_start::run(config, &open_store, connector.as_ref(), &mut incoming).await?;
    let directory = data_dir::open(config, open_store.clone())?;
    if let Some(members) = directory.etcd_members()? {
        mixed_cluster::check_before_import(config, members, connector.as_ref()).await?;
    }
    drop(extension);
    service.status("contacting the other members");
    let bootstrapped = bootstrap::run(&start, connector.as_ref(), &mut incoming)
        .await
        .context("bootstrap failed")?;
    let traces = config.tracing.as_ref();
    let traces = traces
        .map(|settings| TraceExport::start(settings, bootstrapped.member, &registry))
        .transpose()?;

    // Everything that can reject the configuration comes before this, so that such a start leaves the data as it was.
    let identity = ::data_dir::Identity {
        member: bootstrapped.member,
        cluster: bootstrapped.cluster,
    };
    let extension = service.extend_start();
    let mut directory = directory.take_over(identity, config.force_new_cluster)?;
    drop(extension);
    let weak_node = Arc::new(OnceLock::new());
    let is_mixed = config.features.is_enabled(mixed_cluster::GATE);
    let mixed = is_mixed.then(|| MixedOptions {
        databases: Arc::new(Converter::new(open_store.clone(), weak_node.clone())),
        snapshot_dir: config.data_dir.join("member/received-etcd"),
    });
    let options = peer::Options {
        identity: Identity {
            cluster: bootstrapped.cluster,
            member: bootstrapped.member,
            version: ETCD_VERSION.to_owned(),
            peer_urls: texts(&config.advertise_peer),
        },
        connector: connector.clone(),
        snapshot_dir: config.data_dir.join("member/received"),
        connect_timeout: Duration::from_secs(1) + config.election_timeout,
        request_timeout: Duration::from_secs(5) + 2 * config.election_timeout,
        message_bytes_max: (config.request_bytes_max * 4).max(16 << 20),
        connections_max: fd_budget.peers,
        snapshot_rate: 0,
        registry: registry.clone(),
    };
    let peers = Peers::new(options, mixed).context("cannot prepare the directory for received snapshots")?;
    let mut options = node_options(
        config,
        &bootstrapped,
        &peers,
        open_store,
        tokens,
        registry.clone(),
    );
    process.adapt_log(&mut options.wal);
    options.archive = backup.as_ref().map(ContinuousBackup::log_archive);
    let tracer = traces.as_ref().map(|traces| Arc::clone(&traces.tracer));
    options.tracer.clone_from(&tracer);
    foundings::prepare(config, &bootstrapped.founding)?;
    let foundings = Foundings::attach(config, bootstrapped.founding.clone(), &peers);
    let node = node::Handle::start(options)?;
    if let Err(error) = directory.record_log() {
        node.halt().await;
        return Err(error.into());
    }
    foundings.start(&node, peers.clone(), connector.clone());
    let _ = weak_node.set(node.weak());
    let backup = backup.map(|backup| backup.start(node.clone()));
    peers.attach(Arc::new(node.raft().clone()));

    let (stop_peers, peers_stopped) = tokio::sync::oneshot::channel::<()>();
    let status = StatusBridge::new(peers.clone());
    let handler = Arc::new(PeerRequestHandler {
        node: node.weak(),
        status: Arc::clone(&status),
        joins: JoinHandler::start(config, &node, connector.clone()),
    });
    let server = peers.clone();
    let peer_server = tokio::spawn(async move {
        let stop = async move {
            let _ = peers_stopped.await;
        };
        server.serve(incoming, handler, stop).await;
    });

    let unsupported = async {
        match mixed_cluster::check_members(config, &node, &bootstrapped.bootstrap, connector.as_ref()).await {
            Ok(()) => mixed_cluster::compare_data(&node, &peers).await,
            Err(error) => error,
        }
    };
    let mut unsupported = std::pin::pin!(unsupported);
    service.status("waiting for a quorum");
    // Until the member is part of the cluster, it cannot serve clients, and signals keep their default action.
    tokio::select! {
        () = node.ready() => {}
        ended = node.stopped() => {
            log_removal(&node);
            return ended.map(|()| None).context("the node stopped before it was ready");
        }
        () = peers.removed() => {
            warn_removed();
            node.stop().await;
            return Ok(None);
        }
        () = process.stopped_early() => {
            node.halt().await;
            return Ok(None);
        }
        error = foundings.failed() => {
            node.halt().await;
            return Err(error);
        }
        error = &mut unsupported => {
            node.stop().await;
            return Err(error);
        }
    }
    if config.features.is_enabled("InitialCorruptCheck") {
        node.check_initial_corruption()
            .await
            .context("initial corruption check failed; remove this member, delete its data directory, and add it again")?;
    }
    node.start_corruption_checks(node::CorruptionChecks {
        periodic: Some(config.corrupt_check_interval).filter(|interval| !interval.is_zero()),
        compactions: Some(config.compact_hash_check_interval)
            .filter(|_| config.features.is_enabled("CompactHashCheck")),
    });
    let mut gateway_options = gateway_options(config);
    gateway_options.console = gateway::ConsoleOptions {
        enabled: config.console,
        descriptors,
        data_dir: config.data_dir.clone(),
        memory_limit: system_memory::available() as u64,
        exchange: Some(status),
    };
    gateway_options.tracer = tracer;
    gateway_options.limit_connections(fd_budget.clients);
    let is_shared = process.is_shared();
    if is_shared {
        gateway_options.drain_timeout = Duration::ZERO;
    }
    let mut stop = process.watch().context("cannot catch signals")?;
    let (stop_clients, clients_stopped) = tokio::sync::oneshot::channel::<()>();
    let gateway = tokio::spawn(gateway::serve(
        gateway_options,
        listeners.clients,
        node.clone(),
        registry,
        async move {
            let _ = clients_stopped.await;
        },
    ));
    info!("ready to serve client requests");
    log_listeners(config);
    service.ready(&format!(
        "serving clients on {}",
        texts(&config.listen_client).join(", ")
    ));
    let _watchdog = service.watch(node.clone());

    let ended = tokio::select! {
        signal = stop.next() => {
            if let Some(signal) = signal {
                info!(signal = signal::name(signal), "received signal; shutting down");
            }
            Ok(signal)
        }
        stopped = node.stopped() => match stopped {
            Ok(()) => {
                log_removal(&node);
                Ok(None)
            }
            Err(error) => Err(anyhow::Error::from(error).context("the node stopped")),
        },
        () = peers.removed() => {
            warn_removed();
            Ok(None)
        }
        error = foundings.failed() => Err(error),
        // Without the gate, this member has found a quorum of members that run Quorate.
        error = &mut unsupported, if is_mixed => Err(error),
    };
    info!(name = config.name, "closing etcd server");
    service.stopping("shutting down");
    let _ = stop_clients.send(());
    match gateway.await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => warn!(error = error.to_string(), "client gateway failed during shutdown"),
        Err(error) => warn!(
            error = error.to_string(),
            "client gateway panicked during shutdown"
        ),
    }
    if is_shared {
        node.halt().await;
    } else {
        node.stop().await;
    }
    if let Some(backup) = backup {
        backup.stop().await;
    }
    if let Some(traces) = traces {
        traces.stop().await;
    }
    let _ = stop_peers.send(());
    peers.stop();
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, peer_server).await;
    info!(name = config.name, "closed etcd server");
    ended
}

/// Logs the reason if the node has stopped because it applied its own removal.
fn log_removal(node: &node::Handle) {
    if node.is_removed() {
        warn_removed();
    }
}

fn warn_removed() {
    warn!(
        error = "the member has been permanently removed from the cluster",
        "server error"
    );
    warn!("data-dir used by this member must be removed");
}

fn node_options(
    config: &Config,
    bootstrapped: &bootstrap::BootstrapResult,
    peers: &Peers,
    open_store: node::StoreOpener,
    tokens: Arc<auth::Tokens>,
    registry: prometheus::Registry,
) -> node::Options {
    node::Options {
        data_dir: config.data_dir.clone(),
        wal_dir: config.wal_dir.clone(),
        wal_files: None,
        environment: Arc::new(node::SystemEnvironment),
        name: config.name.clone(),
        client_urls: texts(&config.advertise_client),
        bootstrap: bootstrapped.bootstrap.clone(),
        force_new_cluster: config.force_new_cluster,
        heartbeat: config.heartbeat,
        election_timeout: config.election_timeout,
        initial_election_tick_advance: config.election_tick_advance,
        pre_vote: config.pre_vote,
        snapshot_count: config.snapshot_count,
        flush_age: FLUSH_AGE,
        snapshot_catchup_entries: config.catchup_entries,
        slow_apply: config.warn_apply,
        request_bytes_max: config.request_bytes_max,
        txn_keys_max: config.txn_keys_max,
        quota_bytes: config.quota_bytes,
        space: config.space.clone(),
        learners_max: config.learners_max,
        keep_cluster_version: config.keep_cluster_version,
        strict_reconfig_check: config.strict_reconfig_check,
        auto_compaction: match config.auto_compaction {
            AutoCompaction::Off => node::AutoCompaction::Off,
            AutoCompaction::Periodic(period) => node::AutoCompaction::Periodic(period),
            AutoCompaction::Revisions(revisions) => node::AutoCompaction::Revisions(revisions),
        },
        compaction_batch: config.compaction_batch,
        compaction_pause: config.compaction_pause,
        defrag_threshold: config.defrag_threshold,
        compaction_hash: config.features.is_enabled("CompactHashCheck"),
        large_value_bytes: None,
        row_cache_bytes: store::row_cache_bytes(config.storage),
        watch: watch::Options {
            progress_interval: config.progress_interval,
            ..watch::Options::default()
        },
        lease_checkpoints: config.features.is_enabled("LeaseCheckpoint"),
        version: ETCD_VERSION.to_owned(),
        tokens,
        bcrypt_cost: config.bcrypt_cost,
        wal: wal::Options {
            fsync: !config.unsafe_no_fsync,
            ..wal::Options::default()
        },
        open_store,
        peers: Arc::new(PeerClient {
            peers: peers.clone(),
            local_member: bootstrapped.member,
        }),
        transport: Arc::new(peers.clone()),
        archive: None,
        tracer: None,
        registry,
    }
}

fn gateway_options(config: &Config) -> gateway::Options {
    let default = gateway::Options::default();
    gateway::Options {
        rpc_threads: if config.rpc_threads == 0 {
            default.rpc_threads
        } else {
            config.rpc_threads
        },
        client_memory_max: match config.client_memory_bytes {
            0 => system_memory::share_of_clients(1),
            bytes => bytes,
        },
        request_bytes_max: config.request_bytes_max,
        txn_ops_max: config.txn_ops_max,
        concurrent_streams_max: config.concurrent_streams_max,
        // Keepalive pings are disabled if either setting is zero.
        keepalive_interval: Some(config.keepalive_interval)
            .filter(|interval| !interval.is_zero() && !config.keepalive_timeout.is_zero()),
        keepalive_timeout: config.keepalive_timeout,
        ping_interval_min: config.ping_interval_min,
        leader_loss_timeout: config.leader_loss_timeout,
        drain_timeout: Duration::from_secs(5) + 2 * config.election_timeout,
        slow_call: config.warn_request,
        call_histograms: config.extensive_metrics,
        print_headers: prints_headers(),
        json: config.json_gateway,
        cors: config.cors.clone(),
        hosts: config.hosts.clone(),
        discovery_service: config.discovery_service,
        certificate_users: config.security.client.has_users(),
        not_serving_on_defragment: config.features.is_enabled("StopGRPCServiceOnDefrag"),
        snapshot_writer: Some(Arc::new(snapshot)),
        audit: config.audit.options(&config.name),
        client_limits: config.limits.clone(),
        version: ETCD_VERSION.to_owned(),
        ..default
    }
}

/// Reads the types of Kubernetes objects, if there is a file with them.
fn read_descriptors(config: &Config) -> anyhow::Result<Option<gateway::Descriptors>> {
    let Some(file) = &config.console_descriptors else {
        return Ok(None);
    };
    let context = || format!("cannot use the file {} for --console-descriptors", file.display());
    let set = std::fs::read(file).with_context(context)?;
    gateway::Descriptors::decode(&set).with_context(context).map(Some)
}

/// Returns whether GODEBUG requests logging of request headers, as in programs written in Go.
fn prints_headers() -> bool {
    std::env::var("GODEBUG")
        .is_ok_and(|settings| settings.split(',').any(|setting| setting == "http2debug=2"))
}

/// Creates the response of `Maintenance/Snapshot`.
fn snapshot(source: SnapshotSource) -> io::Result<gateway::Backup> {
    let plan = backup::compute_layout(&backup_source(&source)).map_err(io::Error::other)?;
    Ok(gateway::Backup {
        bytes: plan.bytes(),
        write: Box::new(move |mut out| {
            backup::write(&backup_source(&source), plan, &mut out).map_err(io::Error::other)
        }),
    })
}

fn log_start(config: &Config) {
    info!(
        "etcd-version" = ETCD_VERSION,
        "quorate-version" = VERSION,
        name = config.name,
        "data-dir" = %config.data_dir.display(),
        "storage-backend" = ?config.storage.engine,
        "heartbeat-interval" = ?config.heartbeat,
        "election-timeout" = ?config.election_timeout,
        "snapshot-count" = config.snapshot_count,
        "snapshot-catchup-entries" = config.catchup_entries,
        "v2-deprecation" = "write-only",
        "listen-peer-urls" = ?texts(&config.listen_peer),
        "listen-client-urls" = ?texts(&config.listen_client),
        "advertise-client-urls" = ?texts(&config.advertise_client),
        "initial-cluster" = config.initial_cluster,
        "initial-cluster-state" = if config.join { "existing" } else { "new" },
        "starting an etcd server"
    );
}

fn log_listeners(config: &Config) {
    let separate_http = !config.listen_client_http.is_empty();
    let traffic = if separate_http { "grpc" } else { "grpc+http" };
    let listeners = config.listen_client.iter().map(|address| (address, traffic));
    for (address, traffic) in
        listeners.chain(config.listen_client_http.iter().map(|address| (address, "http")))
    {
        let address_text = address.to_string();
        if address.scheme.is_tls() {
            info!(traffic, address = address_text, "serving client traffic securely");
        } else {
            info!(
                traffic,
                address = address_text,
                "serving client traffic insecurely; this is strongly discouraged!"
            );
        }
    }
}
