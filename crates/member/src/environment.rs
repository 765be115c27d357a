//! Connects the crate `startup` with sockets, discovery, the backup and the service manager.

use crate::cluster::peer_urls::Resolved;
use crate::cluster::{discover, mixed_cluster, replica};
use crate::data::continuous_backup;
use crate::process::notify::{PeriodicNotification, ServiceManager};
use crate::sockets::listeners::{self, ClientListeners, Listeners};
use anyhow::{Context, bail};
use config::Config;
use config::address::texts;
use config::command_line::ETCD_VERSION;
use futures::StreamExt;
use futures::stream::BoxStream;
use model::{ClusterId, EventQueue, MemberEvent, MemberId};
use node::StoreOpener;
use peer::{Authenticator, Connector, FetchError, IncomingConnection, JoinRequest, Prober, StoreRequest};
use startup::data_dir::{KnownMembers, NewMember, Staging};
use startup::founding::Stage;
use startup::{
    Activity, Addition, Environment, Fetched, Initial, Network, NewReplica, Restored, StartupState, engines,
};
use state_machine::membership::{Cluster, Member, Version};
use std::io;
use std::sync::{Arc, OnceLock};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

const NO_RESTORE: &str = "cannot bootstrap the cluster from its backup";

/// Connections from other members.
pub(crate) type Incoming = BoxStream<'static, io::Result<IncomingConnection>>;

/// The process of a member that is starting.
pub(crate) struct Process<'a> {
    config: &'a Config,
    open_store: StoreOpener,
    service: &'a ServiceManager,
    pub(crate) connector: Arc<dyn Connector>,
    authenticator: Arc<OnceLock<Arc<Authenticator>>>,
    pub(crate) enrollment: replica::Enrollment,
    pub(crate) events: EventQueue,
    ports: Option<Ports>,
    /// Keeps the service manager from ending a long step.
    notification: Option<PeriodicNotification>,
}

struct Ports {
    clients: ClientListeners,
    /// The task that serves the peer URLs returns their connections when this is dropped.
    peer_server: (oneshot::Sender<()>, JoinHandle<Incoming>),
}

impl<'a> Process<'a> {
    pub(crate) fn new(
        config: &'a Config,
        open_store: StoreOpener,
        service: &'a ServiceManager,
        events: EventQueue,
    ) -> anyhow::Result<Process<'a>> {
        Ok(Process {
            connector: listeners::connector(config)?,
            config,
            open_store,
            service,
            authenticator: Arc::default(),
            enrollment: replica::Enrollment::default(),
            events,
            ports: None,
            notification: None,
        })
    }

    /// Returns the keys of the member that this start has turned out to be.
    pub(crate) fn authenticator(&self, own: (ClusterId, MemberId)) -> Arc<Authenticator> {
        let open = || Authenticator::open(&self.config.data_dir, own, self.connector.clone());
        self.authenticator.get_or_init(open).clone()
    }

    /// Runs `request` while the peer URLs serve the key of this member, whose ports are closed during a repair.
    async fn while_serving_key<T>(
        &self,
        own: &Authenticator,
        request: impl Future<Output = T>,
    ) -> anyhow::Result<T> {
        let mut incoming = futures::stream::select_all(Listeners::open(self.config)?.peers).boxed();
        tokio::select! {
            result = request => Ok(result),
            () = peer::serve_key(&mut incoming, own) => bail!("the peer port was closed"),
        }
    }

    /// Returns the listeners for clients and peers, after the start has opened them.
    pub(crate) async fn into_ports(self) -> anyhow::Result<(ClientListeners, Incoming)> {
        let Ports { clients, peer_server } = self.ports.context("internal error: the ports are not open")?;
        drop(peer_server.0);
        Ok((clients, peer_server.1.await?))
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> anyhow::Result<T> + Send + 'static,
) -> anyhow::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

fn text(error: anyhow::Error) -> String {
    format!("{error:#}")
}

#[async_trait::async_trait(?Send)]
impl Environment for Process<'_> {
    fn open_store(&self) -> StoreOpener {
        self.open_store.clone()
    }

    fn random(&mut self) -> u128 {
        rand::random()
    }

    fn time_of_day(&self) -> std::time::Duration {
        node::Environment::time_of_day(&node::SystemEnvironment)
    }

    fn network(&self) -> Arc<dyn Network> {
        Arc::new(Prober::new(self.connector.clone(), self.authenticator.clone()))
    }

    fn listen(&mut self, startup_state: StartupState) -> Result<(), String> {
        let Listeners { peers, clients } = Listeners::open(self.config).map_err(text)?;
        let mut incoming = futures::stream::select_all(peers).boxed();
        let (stop, stopped) = oneshot::channel::<()>();
        let task = tokio::spawn(async move {
            tokio::select! {
                () = peer::serve_during_startup(&mut incoming, &startup_state) => {}
                _ = stopped => {}
            }
            incoming
        });
        self.ports = Some(Ports {
            clients,
            peer_server: (stop, task),
        });
        Ok(())
    }

    async fn discover(&mut self) -> Result<Initial, String> {
        let found = discover::first_members(self.config)
            .await
            .context("bootstrap failed")
            .map_err(text)?;
        let founders = found
            .cluster(&self.config.name)
            .context("bootstrap failed")
            .map_err(text);
        let is_from_dns = matches!(self.config.discovery, discover::Source::Srv { .. });
        Ok(Initial::new(found.members, found.token, is_from_dns, founders))
    }

    async fn resolve(&mut self, listed: &Cluster, own: MemberId, running: &[Member]) -> Option<Vec<String>> {
        let running = Cluster::from_members(listed.id(), running.to_vec());
        let urls = |cluster: &Cluster| -> Vec<String> {
            cluster.members().flat_map(|it| it.peer_urls.clone()).collect()
        };
        let resolved = Resolved::differences(&urls(listed), &urls(&running)).await;
        let matched =
            state_machine::membership::match_member_ids(listed, &running, |url| resolved.canonical(url))
                .ok()?;
        let id = matched.member_by_name(&listed.member(own)?.name)?.id;
        Some(running.member(id)?.peer_urls.clone())
    }

    async fn check_version(&mut self, url: &str) -> Result<(), String> {
        check_version(url, &*self.connector).await.map_err(text)
    }

    async fn check_import(&mut self, known: &KnownMembers) -> Result<(), String> {
        mixed_cluster::check_before_import(self.config, known, &*self.connector)
            .await
            .map_err(text)
    }

    async fn admit(&mut self, urls: &[String], nonce: u64) -> Result<(MemberId, String), String> {
        if let Some(url) = urls.first() {
            self.check_version(url).await?;
        }
        let request = JoinRequest::Admit {
            token: self.config.initial_cluster_token.clone(),
            peer_urls: texts(&self.config.advertise_peer),
            nonce,
        };
        let (member, leader) = peer::ask_leader(&*self.connector, None, urls, &request).await?;
        Ok((member, leader.to_owned()))
    }

    async fn add_replica(&mut self, new: &NewReplica) -> Addition {
        match self.check_version(&new.url).await {
            Ok(()) => self.enrollment.add(self.config, new, &*self.connector).await,
            Err(reason) => Addition::Retry(reason),
        }
    }

    async fn backup_members(&mut self) -> Result<Vec<Member>, String> {
        let backup = self.config.backup.clone();
        let members = blocking(move || continuous_backup::members(backup)).await;
        members.context(NO_RESTORE).map_err(text)
    }

    async fn restore(&mut self, staging: Arc<Staging>, founder: NewMember) -> Result<Restored, String> {
        let (backup, open_store) = (self.config.backup.clone(), self.open_store.clone());
        let restored =
            blocking(move || continuous_backup::stage(backup, &open_store, &staging, &founder)).await;
        restored.context(NO_RESTORE).map_err(text)
    }

    async fn fetch_store(
        &mut self,
        url: &str,
        (cluster, member, stage): (ClusterId, MemberId, Option<Stage>),
        request: &startup::repair::Request,
    ) -> Fetched {
        let needed = StoreRequest {
            member,
            index_min: request.index_min,
            needs_new_entry: request.needs_new_entry,
        };
        let (open_store, dir) = (self.open_store.clone(), request.dir.clone());
        let engine = match blocking(move || Ok(engines::name_of(&open_store, &dir)?)).await {
            Ok(engine) => Some(engine.unwrap_or_default()),
            Err(error) => return Fetched::Failed(format!("cannot create a store: {error:#}")),
        };
        let (open_store, dir) = (self.open_store.clone(), request.dir.clone());
        let convert = move || Ok(engines::import(&dir, &open_store, storage::Pace::UNLIMITED)?);
        let own = Authenticator::open(&self.config.data_dir, (cluster, member), self.connector.clone());
        let (connector, source) = (&*self.connector, (engine, Some(&*own)));
        let fetch = || peer::fetch_store(source, connector, url, (cluster, stage), needed, &request.dir);
        let fetched = match fetch().await {
            // Its key is new, or was lost with the other files.
            Err(FetchError::Unproven) => match self.while_serving_key(&own, fetch_again(fetch)).await {
                Ok(fetched) => fetched,
                Err(error) => return Fetched::Failed(text(error)),
            },
            fetched => fetched,
        };
        match fetched {
            Ok(bytes) => match blocking(convert).await {
                Ok(()) => Fetched::Bytes(bytes),
                Err(error) => Fetched::Failed(format!("cannot convert the store: {error:#}")),
            },
            Err(FetchError::Removed) => Fetched::Removed,
            Err(error) => Fetched::Failed(error.to_string()),
        }
    }

    fn report(&mut self, activity: Activity) {
        // Repairing, restoring or importing gigabytes takes longer than systemd's start timeout.
        let (status, notification) = match activity {
            Activity::Repairing => ("repairing corrupt files", Some(self.service.keep_alive())),
            Activity::Reading => ("reading the data directory", Some(self.service.extend_start())),
            Activity::Restoring => (
                "restoring the continuous backup",
                Some(self.service.extend_start()),
            ),
            Activity::Asking => ("contacting the other members", None),
        };
        self.service.status(status);
        self.notification = notification;
    }

    fn record(&self, event: MemberEvent) {
        self.events.push(self.time_of_day(), event);
    }
}

/// Repeats a request after the time for which a member remembers that it could not fetch this one's key.
async fn fetch_again<F: Future>(fetch: impl Fn() -> F) -> F::Output {
    tokio::time::sleep(std::time::Duration::from_millis(250)).await;
    fetch().await
}

/// Checks that this server may join the cluster of the member at `url`.
async fn check_version(url: &str, connector: &dyn Connector) -> anyhow::Result<()> {
    let versions = peer::version_of(connector, url).await?;
    if let Some(outdated) = versions.outdated() {
        bail!("cannot join the member at {url}: {outdated}");
    }
    let ours: Version = ETCD_VERSION.parse()?;
    // An undecided cluster version is compatible with every server.
    let Ok(cluster) = versions.cluster.parse::<Version>() else {
        return Ok(());
    };
    let counted = state_machine::membership::version_in_cluster(ours, Some(cluster));
    if !state_machine::membership::may_join(counted, cluster, state_machine::membership::Downgrade::Off) {
        bail!("incompatible with current running cluster: cluster version {cluster}, server version {ours}");
    }
    Ok(())
}
