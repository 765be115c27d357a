//! The surroundings of a starting member: its requests go into a queue, which the simulation delivers.

use super::flags::Flags;
use super::volume::SEGMENT_BYTES;
use crate::host::crashes::Crashes;
use crate::world::time::SkewedClock;
use async_trait::async_trait;
use model::{ClusterId, MemberId};
use node::Environment as _;
use parking_lot::Mutex;
use startup::data_dir::{Disk, KnownMembers, NewMember, Staging, StoreOpener};
use startup::founding::Stage;
use startup::{
    Addition, Answer, Caller, Environment, Fetched, Initial, Network, NewReplica, Profile, Restored,
    StartupState, repair,
};
use state_machine::membership::{Cluster, InitialCluster, Member};
use std::path::Path;
use std::sync::Arc;
use tokio::sync::oneshot::{self, Sender};

/// A request to a peer URL.
pub(crate) enum Request {
    Probe(Option<Caller>, Sender<Answer>),
    /// A connection attempt. The response is whether the port is closed.
    Connect(Sender<bool>),
    Exchange(Box<Profile>, Sender<Option<Profile>>),
    Admit(u64, Sender<Option<Result<MemberId, String>>>),
    /// A request to the client port of the same host.
    AddReplica(Option<MemberId>, Sender<Option<Addition>>),
    Fetch(
        (ClusterId, MemberId, Option<Stage>),
        repair::Request,
        Sender<Fetched>,
    ),
}

/// The requests of one host that were not delivered yet, with their URLs.
#[derive(Clone, Default)]
pub(crate) struct Requests(pub Arc<Mutex<Vec<(String, Request)>>>);

impl Requests {
    /// Never completes if the request or its response is lost.
    async fn send<T>(&self, url: &str, request: impl FnOnce(Sender<T>) -> Request) -> T {
        let (sender, response) = oneshot::channel();
        self.0.lock().push((url.to_owned(), request(sender)));
        match response.await {
            Ok(response) => response,
            Err(_) => std::future::pending().await,
        }
    }

    async fn send_with_timeout<T>(&self, url: &str, request: impl FnOnce(Sender<T>) -> Request) -> Option<T> {
        tokio::time::timeout(std::time::Duration::from_secs(3), self.send(url, request))
            .await
            .ok()
    }
}

#[async_trait]
impl Network for Requests {
    async fn probe(&self, url: &str, caller: Option<&Caller>) -> Answer {
        self.send(url, |sender| Request::Probe(caller.cloned(), sender))
            .await
    }

    async fn refuses(&self, url: &str) -> bool {
        self.send(url, Request::Connect).await
    }

    async fn exchange(&self, url: &str, own: &Profile, _: std::time::Duration) -> Option<Profile> {
        self.send(url, |sender| Request::Exchange(Box::new(own.clone()), sender))
            .await
    }
}

/// The process of a host during its start.
pub(crate) struct Surroundings {
    pub url: String,
    pub flags: Flags,
    pub open_store: StoreOpener,
    pub crashes: Crashes,
    pub clock: Arc<SkewedClock>,
    pub requests: Requests,
    /// `None` while the ports are closed.
    pub startup_state: Arc<Mutex<Option<StartupState>>>,
}

#[async_trait(?Send)]
impl Environment for Surroundings {
    fn open_store(&self) -> StoreOpener {
        self.open_store.clone()
    }

    fn disk(&self) -> Disk {
        self.crashes.disk()
    }

    fn repair_site(&self, data_dir: &Path, log: wal::Disk) -> repair::MemberFiles {
        repair::MemberFiles::new(data_dir, self.crashes.log(log), self.open_store())
            .with_segment_bytes(SEGMENT_BYTES)
    }

    fn random(&mut self) -> u128 {
        self.clock.random()
    }

    fn time_of_day(&self) -> std::time::Duration {
        self.clock.time_of_day()
    }

    fn network(&self) -> Arc<dyn Network> {
        Arc::new(self.requests.clone())
    }

    fn listen(&mut self, startup_state: StartupState) -> Result<(), String> {
        *self.startup_state.lock() = Some(startup_state);
        Ok(())
    }

    async fn discover(&mut self) -> Result<Initial, String> {
        let members =
            InitialCluster::parse(&self.flags.initial_cluster).map_err(|error| error.to_string())?;
        let advertised = (!self.flags.is_existing).then_some(std::slice::from_ref(&self.url));
        let founders = self.flags.founder().and_then(|founder| {
            members
                .verify(&self.flags.name, advertised)
                .map_err(|error| error.to_string())?;
            Ok((founder.cluster, founder.own))
        });
        Ok(Initial::new(members, self.flags.token.clone(), false, founders))
    }

    async fn resolve(&mut self, _: &Cluster, _: MemberId, _: &[Member]) -> Option<Vec<String>> {
        // Each simulated address has one spelling.
        None
    }

    async fn check_version(&mut self, _: &str) -> Result<(), String> {
        Ok(())
    }

    async fn check_import(&mut self, _: &KnownMembers) -> Result<(), String> {
        Ok(())
    }

    async fn admit(&mut self, urls: &[String], nonce: u64) -> Result<(MemberId, String), String> {
        for url in urls {
            if let Some(Some(result)) = self
                .requests
                .send_with_timeout(url, |it| Request::Admit(nonce, it))
                .await
            {
                return result.map(|id| (id, url.clone()));
            }
        }
        Err("no leader is reachable".to_owned())
    }

    async fn add_replica(&mut self, replica: &NewReplica) -> Addition {
        for url in replica.client_urls.iter().map(|url| url.replace("2379", "2380")) {
            let request = |it| Request::AddReplica(replica.predecessor, it);
            if let Some(Some(result)) = self.requests.send_with_timeout(&url, request).await {
                return result;
            }
        }
        Addition::Retry("no voter is reachable".to_owned())
    }

    async fn backup_members(&mut self) -> Result<Vec<Member>, String> {
        self.flags.backup.as_ref().ok_or("there is no backup")?.members()
    }

    async fn restore(&mut self, staging: Arc<Staging>, founder: NewMember) -> Result<Restored, String> {
        let backup = self.flags.backup.as_ref().ok_or("there is no backup")?;
        backup.stage(&self.open_store, &staging, &founder)
    }

    async fn fetch_store(
        &mut self,
        url: &str,
        member: (ClusterId, MemberId, Option<Stage>),
        request: &repair::Request,
    ) -> Fetched {
        let fetched = self
            .requests
            .send_with_timeout(url, |it| Request::Fetch(member, request.clone(), it));
        let fetched = fetched
            .await
            .unwrap_or_else(|| Fetched::Failed("timed out".to_owned()));
        match startup::engines::import(&request.dir, &self.open_store, storage::Pace::UNLIMITED) {
            Ok(()) => fetched,
            Err(error) => Fetched::Failed(error.to_string()),
        }
    }
}
