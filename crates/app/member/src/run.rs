//! Runs a member: starts listeners, raft and the client gateway, and stops them in reverse order.

use crate::bootstrap;
use crate::continuous_backup::ContinuousBackup;
use crate::etcd_database::Converter;
use crate::fd_budget::FdBudget;
use crate::foundings::{self, Foundings};
use crate::listeners::Listeners;
use crate::metrics;
use crate::notify::ServiceManager;
use crate::occupancy::Occupancy;
use crate::options::{gateway_options, node_options, read_descriptors};
use crate::peer_bridge::{PeerRequestHandler, StatusBridge};
use crate::repairs::{self, Corrupt, Outcome};
use crate::replacement::JoinHandler;
use crate::signal;
use crate::traces::TraceExport;
use crate::{data_dir, mixed_cluster, restore_on_start, store, system_memory};
use anyhow::Context;
use config::Config;
use config::address::texts;
use config::command_line::{ETCD_VERSION, VERSION};
use futures::StreamExt;
use peer::Identity;
use rafthttp::{MixedOptions, Peers};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tracing::{info, warn};

/// Time for remaining connections and tasks to end when the process stops.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// Bounds of the pause before a repair. It doubles, so that a disk that corrupts every copy does not keep the others busy.
const REPAIR_PAUSE_MIN: Duration = Duration::from_millis(50);
const REPAIR_PAUSE_MAX: Duration = Duration::from_secs(60);

/// Runs a member until it receives a signal (returns its number), is removed from the cluster (`None`), or fails.
pub fn run(config: Config) -> anyhow::Result<Option<i32>> {
    run_in(config, Occupancy::Alone)
}

/// Like [`run`], in a process that may contain further members.
pub fn run_in(config: Config, process: Occupancy) -> anyhow::Result<Option<i32>> {
    let host = Host {
        stops_abruptly: process.is_shared(),
        process,
        open_store: None,
        ready: None,
    };
    let result = run_hosted(config, host);
    // The caller may end the process.
    logging::flush();
    result
}

/// The program around a member.
pub(crate) struct Host {
    pub process: Occupancy,
    /// Replaces the storage engine of the settings.
    pub open_store: Option<node::StoreOpener>,
    /// Gets a message when the member serves clients.
    pub ready: Option<std::sync::mpsc::Sender<()>>,
    /// The stop neither drains connections nor transfers the leadership.
    pub stops_abruptly: bool,
}

/// Runs a member, and starts it again after each repair.
pub(crate) fn run_hosted(config: Config, mut host: Host) -> anyhow::Result<Option<i32>> {
    let mut pause = Duration::ZERO;
    loop {
        let error = match run_once(&config, &mut host, pause) {
            Ok(ended) => return Ok(ended),
            Err(error) => error,
        };
        let begun = host
            .open_store
            .as_ref()
            .map(|open_store| repairs::begin(&config, open_store, &error));
        match begun {
            Some(Ok(true)) => pause = (pause * 2).clamp(REPAIR_PAUSE_MIN, REPAIR_PAUSE_MAX),
            Some(Err(cause)) => return Err(error.context(format!("cannot begin a repair: {cause:#}"))),
            Some(Ok(false)) | None => return Err(error),
        }
    }
}

fn run_once(config: &Config, host: &mut Host, pause: Duration) -> anyhow::Result<Option<i32>> {
    // For listeners, peer connections and the node's background tasks. The gateway serves clients on its own runtimes.
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .thread_name("quorate")
        .enable_all()
        .build()
        .context("cannot start threads")?;
    let result = runtime.block_on(serve(config, host, pause));
    runtime.shutdown_timeout(SHUTDOWN_TIMEOUT);
    result.map_err(|error| data_dir::explain(error, config))
}

/// `pause` precedes a repair.
async fn serve(config: &Config, host: &mut Host, pause: Duration) -> anyhow::Result<Option<i32>> {
    let process = &mut host.process;
    let service = match process.is_shared() {
        true => ServiceManager::default(),
        false => ServiceManager::from_environment(),
    };
    log_start(config);
    let descriptors = read_descriptors(config)?;
    data_dir::prepare(config)?;
    let fd_budget = FdBudget::allocate(process.members())?;
    let open_store = match &host.open_store {
        Some(opener) => opener.clone(),
        None => host
            .open_store
            .insert(store::opener(config.storage, fd_budget.store)?)
            .clone(),
    };
    tokio::select! {
        outcome = repairs::complete(config, &open_store, &service, pause) => {
            if let Outcome::Removed = outcome.context("the repair failed; the next start continues it")? {
                warn_removed();
                return Ok(None);
            }
        }
        () = process.stopped_early() => return Ok(None),
    }
    // After a repair, the watchdog is running.
    let starting = (!pause.is_zero()).then(|| service.keep_alive());
    let listeners = Listeners::open(config)?;
    let tokens = Arc::new(auth::Tokens::open(&config.auth_token, config.auth_token_ttl)?);
    let registry = metrics::registry(config)?;
    repairs::register_metrics(config, &registry)?;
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
    node.raft().set_leader_priority(config.leader_priority);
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
    let needs_repair = async {
        match repairs::is_enabled(config) {
            true => anyhow::Error::new(Corrupt(node.needs_repair().await)),
            false => std::future::pending().await,
        }
    };
    let mut needs_repair = std::pin::pin!(needs_repair);
    if !config.verify_files_interval.is_zero() {
        node.start_verification(config.verify_files_interval);
    }
    service.status("waiting for a quorum");
    // Until the member is part of the cluster, it cannot serve clients, and signals keep their default action.
    tokio::select! {
        () = node.ready() => {}
        ended = node.stopped() => {
            log_removal(&node);
            node.halt().await;
            return ended.map(|()| None).map_err(|error| failure(&node, error, "the node stopped before it was ready"));
        }
        error = &mut needs_repair => {
            node.stop().await;
            return Err(error);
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
    if config.features.is_enabled("InitialCorruptCheck")
        && let Err(error) = node.check_initial_corruption().await
    {
        node.halt().await;
        let what = "initial corruption check failed; remove this member, delete its data directory, and add it again";
        return Err(failure(&node, error, what));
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
    if host.stops_abruptly {
        gateway_options.drain_timeout = Duration::ZERO;
    }
    let is_alone = !process.is_shared();
    let stop = process.stop_request().context("cannot catch signals")?;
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
    if let Some(ready) = &host.ready {
        let _ = ready.send(());
    }
    drop(starting);
    let _watchdog = service.watch(node.clone());

    let ended = tokio::select! {
        signal = stop => {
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
            Err(error) => {
                // The others elect a leader as soon as the port is closed.
                peers.stop();
                Err(failure(&node, error, "the node stopped"))
            }
        },
        error = &mut needs_repair => Err(error),
        () = peers.removed() => {
            warn_removed();
            Ok(None)
        }
        error = foundings.failed() => Err(error),
        // Without the gate, this member has found a quorum of members that run Quorate.
        error = &mut unsupported, if is_mixed => Err(error),
    };
    info!(name = config.name, "closing etcd server");
    // After an error the member may start again, but systemd would end a process that has reported its stop.
    if ended.is_ok() {
        service.stopping("shutting down");
    } else if is_alone && let Err(error) = signal::release() {
        warn!(%error, "cannot restore the default action of signals");
    }
    let _ = stop_clients.send(());
    match gateway.await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => warn!(error = error.to_string(), "client gateway failed during shutdown"),
        Err(error) => warn!(
            error = error.to_string(),
            "client gateway panicked during shutdown"
        ),
    }
    if host.stops_abruptly {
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

/// Returns the error of a node that has failed. It is [`Corrupt`] if the node knows of damage.
fn failure(node: &node::Handle, error: node::Error, what: &'static str) -> anyhow::Error {
    let error = anyhow::Error::from(error).context(what);
    match node.damage() {
        Some(damage) => error.context(Corrupt(damage)),
        None => error,
    }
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
        if config.console && config.json_gateway && traffic != "grpc" && address_text.starts_with("http") {
            let url = address_text
                .replace("://0.0.0.0:", "://localhost:")
                .replace("://[::]:", "://localhost:");
            info!(
                url = format!("{url}/console/"),
                "serving the console; with client certificates, use `quoratectl console`"
            );
        }
    }
}
