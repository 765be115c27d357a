//! The parts of a running member: the node, its peers, the client gateway and the backup.

use crate::cluster::status_bridge::StatusBridge;
use crate::cluster::{inherited_quota, mixed_cluster, outdated, peer_access};
use crate::data::continuous_backup::{ContinuousBackup, RunningBackup};
use crate::data::etcd_database::Converter;
use crate::data::repairs::{self, Corrupt};
use crate::data::{log_disk, store};
use crate::environment::Process;
use crate::metrics;
use crate::options::{gateway_options, gateway_resources, listed_members, node_options};
use crate::process::fd_budget::FdBudget;
use crate::process::host::Host;
use crate::process::notify::{PeriodicNotification, ServiceManager};
use crate::process::occupancy::Occupancy;
use crate::process::signal;
use crate::sockets::listeners::ClientListeners;
use crate::traces::TraceExport;
use anyhow::Context;
use config::Config;
use config::address::texts;
use config::command_line::{ETCD_VERSION, VERSION};
use futures::FutureExt;
use node::{Bootstrap, Handle, StoreOpener, WeakHandle};
use peer::rafthttp::{MixedOptions, Peers};
use peer::{Authenticator, Connector, Identity, JoinHandler, LocalMember, NodeInbox};
use prometheus::Registry;
use startup::{Cause, Fault, Started, Supervisor};
use std::convert::Infallible;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use support::member_dir;
use tokio::sync::oneshot;
use tokio::task::{JoinHandle, JoinSet};
use tracing::{info, warn};

/// Time for remaining connections and tasks to end when the process stops.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The end of a member: the signal that it has received, `None` for any other orderly end, or an error.
type Ended = anyhow::Result<Option<i32>>;

/// The parts that depend only on the settings.
pub(crate) struct Prepared {
    open_store: StoreOpener,
    fd_budget: FdBudget,
    gateway: gateway::Resources,
    tokens: Arc<state_machine::auth::Tokens>,
    registry: Registry,
    backup: Option<ContinuousBackup>,
}

impl Prepared {
    /// Reads the files that the settings name.
    pub(crate) fn new(
        config: &Config,
        open_store: StoreOpener,
        fd_budget: FdBudget,
    ) -> anyhow::Result<Prepared> {
        config.tracing.iter().try_for_each(TraceExport::check)?;
        let registry = metrics::registry(config)?;
        let backup = config
            .backup
            .as_ref()
            .map(|settings| ContinuousBackup::new(settings, &registry));
        Ok(Prepared {
            open_store,
            fd_budget,
            gateway: gateway_resources(config)?,
            tokens: Arc::new(state_machine::auth::Tokens::open(
                &config.auth_token,
                config.auth_token_ttl,
            )?),
            backup: backup.transpose()?,
            registry,
        })
    }

    fn peers(
        &self,
        config: &Config,
        started: &Started,
        (connector, authenticator): (Arc<dyn Connector>, Arc<Authenticator>),
        node: Arc<OnceLock<WeakHandle>>,
    ) -> anyhow::Result<Peers> {
        let mixed = config
            .features
            .is_enabled(mixed_cluster::GATE)
            .then(|| MixedOptions {
                databases: Arc::new(Converter::new(self.open_store.clone(), node)),
                snapshot_dir: config
                    .data_dir
                    .join(member_dir::NAME)
                    .join(member_dir::RECEIVED_FROM_ETCD),
            });
        let options = peer::Options {
            identity: Identity {
                cluster: started.identity.cluster,
                member: started.identity.member,
                version: ETCD_VERSION.to_owned(),
                peer_urls: texts(&config.advertise_peer),
            },
            is_replica: config.node.is_replica,
            connector,
            authenticator: Some(authenticator),
            snapshot_dir: config.data_dir.join(member_dir::NAME).join(member_dir::RECEIVED),
            // Members that are short of CPU time need seconds for their handshakes, and a repeated one delays the others.
            connect_timeout: Duration::from_secs(4) + config.node.election_timeout,
            request_timeout: Duration::from_secs(5) + 2 * config.node.election_timeout,
            message_bytes_max: (config.node.request_bytes_max * 4).max(16 << 20),
            connections_max: self.fd_budget.peers - self.fd_budget.probes(),
            rejections: Arc::clone(&self.gateway.rejections),
            snapshot_rate: 0,
            registry: self.registry.clone(),
        };
        Peers::new(options, mixed).context("cannot prepare the directory for received snapshots")
    }
}

/// A member whose node runs.
pub(crate) struct Running {
    node: Handle,
    peers: Peers,
    started: Started,
    connector: Arc<dyn Connector>,
    prepared: Prepared,
    status: Arc<StatusBridge>,
    traces: Option<TraceExport>,
    backup: Option<RunningBackup>,
    clients: ClientListeners,
    gateway: Option<Server<Result<(), gateway::Error>>>,
    /// Whether the gateway accepts connections.
    accepts: tokio::sync::watch::Sender<bool>,
    /// Whether it serves all their requests.
    is_open: tokio::sync::watch::Sender<bool>,
    peer_server: Server<()>,
    /// Tasks that follow the other members.
    followers: JoinSet<()>,
}

/// A task that ends when its sender is dropped.
type Server<T> = (oneshot::Sender<()>, JoinHandle<T>);

impl Running {
    /// Starts the node, and serves the other members.
    pub(crate) async fn start(
        config: &Config,
        prepared: Prepared,
        process: Process<'_>,
        mut started: Started,
        occupancy: &Occupancy,
    ) -> anyhow::Result<Running> {
        let (connector, registry) = (process.connector.clone(), &prepared.registry);
        repairs::register_metrics(config, registry)?;
        let traces = config.tracing.as_ref();
        let traces = traces
            .map(|settings| TraceExport::start(settings, started.identity.member, registry))
            .transpose()?;
        let weak_node = Arc::new(OnceLock::new());
        let authenticator = process.authenticator((started.identity.cluster, started.identity.member));
        let network = (connector.clone(), authenticator.clone());
        let peers = prepared.peers(config, &started, network, weak_node.clone())?;
        peers.attach_founding(started.supervisor.clone());
        let events = process.events.clone();
        let (clients, incoming) = process.into_ports().await?;
        let resources = node::Resources {
            data_dir: config.data_dir.clone(),
            wal_dir: config.wal_dir.clone(),
            wal_files: None,
            name: config.name.clone(),
            client_urls: clients.advertised_urls(config),
            bootstrap: Bootstrap::of(&started),
            force_new_cluster: started.is_forced,
            is_open_to_clients: false,
            memory_bytes: crate::system_memory::available() as u64,
            store_free_bytes: Arc::new(store::free_bytes(config)),
            log_disk: Some(Arc::new(log_disk::space(config))),
            tokens: prepared.tokens.clone(),
            open_store: prepared.open_store.clone(),
            peers: Arc::new(peers.clone()),
            transport: Arc::new(peers.clone()),
            environment: Arc::new(node::SystemEnvironment),
            archive: prepared.backup.as_ref().map(ContinuousBackup::log_archive),
            tracer: traces.as_ref().map(|traces| Arc::clone(&traces.tracer)),
            registry: registry.clone(),
            events,
        };
        let node = Handle::start(node_options(config, occupancy), resources)?;
        peer_access::attach(&authenticator, config, &node, &started.supervisor);
        if let Err(error) = started.directory.record_log() {
            node.halt().await;
            return Err(error.into());
        }
        node.supervise(&started.supervisor);
        let _ = weak_node.set(node.weak());
        peers.attach(Arc::new(NodeInbox::new(&node)));
        let mut followers = JoinSet::new();
        followers.spawn(crate::cluster::key_limit::follow(node.weak(), peers.clone()));
        followers.spawn(inherited_quota::follow(config.clone(), node.clone()));
        if config.node.is_replica && config.node.raft.leader_priority == node::DEFAULT_LEADER_PRIORITY {
            followers.spawn(mixed_cluster::leave_leadership_to_etcd(
                node.clone(),
                peers.clone(),
                config.node.raft.leader_priority,
            ));
        }
        let status = Arc::new(StatusBridge {
            peers: peers.clone(),
            reports: Arc::default(),
        });
        let token = config.initial_cluster_token.clone();
        let start_joins = |policy| JoinHandler::start(&node, policy, token, connector.clone(), authenticator);
        let local = Arc::new(LocalMember {
            node: node.weak(),
            release: Box::new(|| VERSION),
            joins: config.replacement.map(start_joins),
            reports: Arc::clone(&status.reports),
        });
        let (server, (stop, stopped)) = (peers.clone(), oneshot::channel());
        let serving = async move { server.serve(incoming, local, async { drop(stopped.await) }).await };
        node.maintenance().start_verification();
        Ok(Running {
            peer_server: (stop, tokio::spawn(serving)),
            followers,
            node,
            peers,
            started,
            connector,
            prepared,
            status,
            traces,
            backup: None,
            clients,
            gateway: None,
            accepts: tokio::sync::watch::Sender::new(false),
            is_open: tokio::sync::watch::Sender::new(false),
        })
    }

    /// Serves clients as soon as the member is part of its cluster, and completes when it must stop. `starting` is dropped
    /// when it serves.
    pub(crate) async fn wait(
        &mut self,
        config: &Config,
        host: &mut Host,
        service: &ServiceManager,
        starting: Option<PeriodicNotification>,
    ) -> Ended {
        let (node, peers, connector) = (self.node.clone(), self.peers.clone(), self.connector.clone());
        let (supervisor, bootstrap) = (self.started.supervisor.clone(), Bootstrap::of(&self.started));
        let mut ended = pin!(ended(config, &node, &peers, &supervisor));
        let mut unsupported = pin!(unsupported(config, &node, &peers, &bootstrap, &*connector));
        // A liveness probe must succeed while the member waits for a quorum, or it would be restarted again and again.
        if !config.listen_metrics.is_empty() {
            self.start_gateway(config);
        }
        // Until the member is part of the cluster, it cannot serve clients, and signals keep their default action.
        tokio::select! {
            biased;
            ended = &mut ended => return ended,
            error = &mut unsupported => return Err(error),
            error = outdated::prevent_quorum(&node, &peers) => return Err(error),
            () = host.process.stopped_early() => return Ok(None),
            ready = self.become_ready(config) => ready?,
        }
        let stop = host.process.stop_request().context("cannot catch signals")?;
        self.open(config);
        if config.node.is_replica && !node.is_learner() {
            warn!(
                "this member votes, but has --replica; remove that, or it does not vote again after a loss of its data"
            );
        }
        info!("ready to serve client requests");
        log_listeners(config, &self.clients);
        if let Some(reason) = monitor::lone_member_warning(&node, &listed_members(config)) {
            warn!(
                reason,
                "this member runs alone, although --initial-cluster lists others"
            );
        }
        let urls = config.listen_client.iter();
        let urls: Vec<_> = urls.map(|url| self.clients.chosen_ports.url(url)).collect();
        service.ready(&format!("serving clients on {}", urls.join(", ")));
        if let Some(ready) = &host.ready {
            let _ = ready.send(());
        }
        drop(starting);
        let _watchdog = service.watch(node.clone());
        tokio::select! {
            signal = stop => {
                if let Some(signal) = signal {
                    info!(signal = signal::name(signal), "received signal; shutting down");
                }
                Ok(signal)
            }
            ended = ended => ended,
            // Without the gate, this member has found a quorum of members that run Quorate.
            error = unsupported, if config.features.is_enabled(mixed_cluster::GATE) => Err(error),
        }
    }

    async fn become_ready(&mut self, config: &Config) -> anyhow::Result<()> {
        let node = &self.node.clone();
        self.started.supervisor.cleared().await;
        if let Some(backup) = &self.prepared.backup {
            self.started.supervisor.use_marks(backup.promotion_marks()).await;
        }
        self.backup = self
            .prepared
            .backup
            .take()
            .map(|backup| backup.start(node.clone()));
        tokio::select! {
            biased;
            () = node.ready() => {}
            never = self.serve_operators(config) => match never {},
            () = node.members().stranded() => {
                warn!("this replica finds no leader; it serves only requests that need no quorum, such as `site promote`");
                self.open(config);
                node.ready().await;
            }
        }
        if config.features.is_enabled("InitialCorruptCheck")
            && let Err(error) = node.maintenance().check_initial_corruption().await
        {
            let what = "initial corruption check failed; to rebuild this member, run `quorateutl member set-aside`, \
                        remove it from the cluster and add it again, and start it with --initial-cluster-state=existing";
            return Err(failure(node, Fault::new(Cause::Damage, error), what));
        }
        crate::data::root_password::reset(config.data_dir.clone(), node).await;
        node.maintenance().start_corruption_checks();
        Ok(())
    }

    /// Serves the status and snapshots if this member has data and finds no leader.
    async fn serve_operators(&mut self, config: &Config) -> Infallible {
        let node = self.node.clone();
        let is_stranded = || {
            let status = node.maintenance().status(&node.root()).unwrap_or_default();
            let has_replayed = status.raft_applied_index >= status.raft_index;
            status.leader == 0 && has_replayed && node.header().revision > 1
        };
        loop {
            // Longer than an election.
            tokio::time::sleep(2 * config.node.election_timeout).await;
            if !is_stranded() {
                continue;
            }
            if self.gateway.is_none() {
                self.start_gateway(config);
            }
            // From then on, the gateway sends away the clients that have other members.
            tokio::time::sleep(config.gateway.leader_loss_timeout.unwrap_or_default()).await;
            if is_stranded() {
                warn!("no quorum since the start; serving only the status and snapshots");
                self.accepts.send_replace(true);
                break;
            }
        }
        std::future::pending().await
    }

    /// Begins to accept clients.
    fn open(&mut self, config: &Config) {
        self.node.leases().open_to_clients();
        self.is_open.send_replace(true);
        self.accepts.send_replace(true);
        if self.gateway.is_none() {
            self.start_gateway(config);
        }
    }

    /// Serves metrics and health checks, and clients as soon as `is_open` is true.
    fn start_gateway(&mut self, config: &Config) {
        let mut options = gateway_options(config);
        options.resources = gateway::Resources {
            exchange: Some(self.status.clone()),
            tracer: self.traces.as_ref().map(|traces| Arc::clone(&traces.tracer)),
            ..self.prepared.gateway.clone()
        };
        options.reserved_connections = self.prepared.fd_budget.probes();
        options.limit_connections(self.prepared.fd_budget.clients);
        let clients = self.clients.sockets.drain(..).map(|listener| {
            listener
                .with_clients_after(self.is_open.subscribe())
                .with_operators_after(self.accepts.subscribe())
        });
        let (clients, (stop, stopped)) = (clients.collect(), oneshot::channel());
        let (node, registry) = (self.node.clone(), self.prepared.registry.clone());
        let serving = gateway::serve(options, clients, node, registry, async { drop(stopped.await) });
        self.gateway = Some((stop, tokio::spawn(serving)));
    }

    /// Stops all parts, in the reverse order of their start.
    pub(crate) async fn stop(
        mut self,
        config: &Config,
        service: &ServiceManager,
        ended: &Ended,
        host: &Host,
    ) {
        info!(name = config.name, "closing etcd server");
        // After an error the member may start again, but systemd would end a process that has reported its stop.
        if ended.is_ok() {
            service.stopping("shutting down");
        } else if !host.process.is_shared()
            && let Err(error) = signal::release()
        {
            warn!(%error, "cannot restore the default action of signals");
        }
        // A member that has yielded to another history must not acknowledge the requests that are still under way.
        let has_yielded = ended.as_ref().is_err_and(|error| error.is::<startup::Error>());
        let is_graceful = *self.is_open.borrow() && !has_yielded;
        if has_yielded {
            self.node.halt().await;
        }
        if let Some((stop, mut gateway)) = self.gateway {
            drop(stop);
            // A removed member can complete no request. Its port refuses clients until something else can take it over.
            let is_removed = self.node.is_removed() || self.peers.removed().now_or_never().is_some();
            let drained = tokio::select! {
                drained = &mut gateway => drained,
                () = tokio::time::sleep(SHUTDOWN_TIMEOUT), if is_removed => {
                    gateway.abort();
                    Ok(Ok(()))
                }
            };
            match drained {
                Ok(Ok(())) => {}
                Ok(Err(error)) => warn!(error = error.to_string(), "client gateway failed during shutdown"),
                Err(error) => warn!(
                    error = error.to_string(),
                    "client gateway panicked during shutdown"
                ),
            }
        }
        info!("drained client connections");
        let exit_signal = ended.as_ref().ok().copied().flatten();
        if is_graceful && exit_signal.is_some() {
            self.node.stop_before_exit().await;
        } else if is_graceful {
            self.node.stop().await;
        } else if !has_yielded {
            self.node.halt().await;
        }
        if is_graceful && ended.is_ok() && config.gateway.console {
            monitor::save_last_events(&self.node, &config.data_dir).await;
        }
        let restarts = ended
            .as_ref()
            .is_err_and(|error| error.downcast_ref() == Some(&startup::Error::Restart));
        match self.backup {
            // The destination may have been lost with the other site. The new history gets a base snapshot.
            Some(backup) if restarts => backup.abort().await,
            Some(backup) => backup.stop().await,
            None => {}
        }
        if let Some(traces) = self.traces {
            traces.stop().await;
        }
        self.followers.shutdown().await;
        drop(self.peer_server.0);
        self.peers.stop();
        let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, self.peer_server.1).await;
        info!(name = config.name, "closed etcd server");
        if let Some(signal) = exit_signal {
            signal::exit(signal);
        }
    }
}

/// Completes when the node has stopped, or must stop.
async fn ended(config: &Config, node: &Handle, peers: &Peers, supervisor: &Supervisor) -> Ended {
    tokio::select! {
        biased;
        stopped = node.stopped() => match stopped {
            Ok(()) if node.is_removed() => from_start_error(startup::Error::Removed),
            Ok(()) => Ok(None),
            Err(error) => {
                // The others elect a leader as soon as the port is closed.
                peers.stop();
                Err(failure(node, error, "the node stopped"))
            }
        },
        error = supervisor.failed() => from_start_error(error),
        damage = node.maintenance().needs_repair(), if config.auto_repair => Err(Corrupt(damage).into()),
        () = peers.removed() => from_start_error(startup::Error::Removed),
    }
}

/// Completes when this member cannot run beside the members that run etcd.
async fn unsupported(
    config: &Config,
    node: &Handle,
    peers: &Peers,
    bootstrap: &Bootstrap,
    connector: &dyn Connector,
) -> anyhow::Error {
    match mixed_cluster::check_members(config, node, bootstrap, connector).await {
        Ok(()) => mixed_cluster::compare_data(node, peers).await,
        Err(error) => error,
    }
}

/// Returns the end of a member that the crate `startup` has stopped. As in etcd, a removal is not a failure.
pub(crate) fn from_start_error(error: startup::Error) -> Ended {
    if error != startup::Error::Removed {
        return Err(error.into());
    }
    warn!(%error, "server error");
    warn!("data-dir used by this member must be removed");
    Ok(None)
}

/// Returns the error of a node that has failed. It is [`Corrupt`] if the node knows of damage.
fn failure(node: &Handle, error: Fault, what: &'static str) -> anyhow::Error {
    let error = anyhow::Error::from(error).context(what);
    match node.maintenance().damage() {
        Some(damage) => error.context(Corrupt(damage)),
        None => error,
    }
}

fn log_listeners(config: &Config, clients: &ClientListeners) {
    let separate_http = !config.listen_client_http.is_empty();
    let traffic = if separate_http { "grpc" } else { "grpc+http" };
    let listeners = config.listen_client.iter().map(|address| (address, traffic));
    for (address, traffic) in
        listeners.chain(config.listen_client_http.iter().map(|address| (address, "http")))
    {
        let address_text = clients.chosen_ports.url(address);
        if address.scheme.is_tls() {
            info!(traffic, address = address_text, "serving client traffic securely");
        } else {
            info!(
                traffic,
                address = address_text,
                "serving client traffic insecurely; this is strongly discouraged!"
            );
        }
        let has_pages = cfg!(feature = "console") && config.gateway.console && config.gateway.json;
        if has_pages && traffic != "grpc" && address_text.starts_with("http") {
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
