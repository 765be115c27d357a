//! The interfaces through which a start reaches other members, the backup and the node.

use crate::data_dir::{Disk, KnownMembers, NewMember, Staging, StoreOpener};
use crate::founding::Stage;
use crate::repair::{MemberFiles, Request};
use crate::{Caller, Initial, Profile, StartupState};
use async_trait::async_trait;
use model::{ClusterId, MemberId};
use state_machine::lineage::Lineage;
use state_machine::membership::{Cluster, Member};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// The state of the process at a peer URL.
#[derive(Clone, Debug)]
pub enum Answer {
    /// No process responds, or one that is not ready to.
    Silent,
    /// A process without data.
    Empty {
        /// The number that it serves, see [`StartupState::nonce`].
        nonce: Option<u64>,
        /// Whether a member with data has called it.
        was_called: bool,
    },
    /// A member with data that still replays its log.
    Starting,
    /// A member.
    Running(Box<Profile>),
}

impl Answer {
    /// Returns whether the process has no data, or has not founded a cluster with its data yet. Silence shows neither.
    pub fn is_without_cluster(&self) -> bool {
        match self {
            Answer::Empty { .. } => true,
            Answer::Running(profile) => profile.record().stage == Stage::New,
            Answer::Silent | Answer::Starting => false,
        }
    }
}

/// Requests to peer URLs. The caller limits their time.
#[async_trait]
pub trait Network: Send + Sync + 'static {
    /// Asks for the state of a process. With `caller`, a process without data learns of this member.
    async fn probe(&self, url: &str, caller: Option<&Caller>) -> Answer;

    /// Sends this member's profile, and returns that of the member at `url`. Gives up if the machine accepts the
    /// connection, and the handshake then takes longer than `handshake_timeout`.
    async fn exchange(&self, url: &str, own: &Profile, handshake_timeout: Duration) -> Option<Profile>;

    /// Returns whether the machine at `url` refuses the connection, which shows that it is reachable and runs no member.
    async fn refuses(&self, _url: &str) -> bool {
        false
    }
}

/// Result of a request for a store.
#[derive(Debug)]
pub enum Fetched {
    /// The files are durable. They have this size.
    Bytes(u64),
    /// The requesting member was removed from the cluster.
    Removed,
    /// A later attempt may succeed.
    Failed(String),
}

/// The request with which a replica adds itself.
#[derive(Clone, Debug)]
pub struct NewReplica {
    /// A peer URL at which the cluster has responded.
    pub url: String,
    /// The client URLs of the voters.
    pub client_urls: Vec<String>,
    /// The learner at this address that has lost its data, and must be removed first.
    pub predecessor: Option<MemberId>,
}

/// Result of that request.
#[derive(Debug)]
pub enum Addition {
    /// The cluster lists a member at this address.
    Done,
    /// The voters allow no further learner.
    TooManyLearners,
    /// A later attempt may succeed.
    Retry(String),
    /// The operator must act.
    Refused(String),
}

/// Result of a restore on start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Restored {
    /// The destination has no backup, and is marked for the first start of a cluster.
    Nothing,
    /// The staging directory has a member of the cluster with this ID, which is a digest of the state and the members.
    Cluster(ClusterId),
}

/// The present activity of a start.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Activity {
    /// It replaces corrupt files.
    Repairing,
    /// It reads or imports the data directory.
    Reading,
    /// It restores the backup, or waits for the other founders to do so.
    Restoring,
    /// It waits for other members.
    Asking,
}

/// The process around a start. Errors are messages for the operator.
#[async_trait(?Send)]
pub trait Environment {
    /// Returns the opener of stores.
    fn open_store(&self) -> StoreOpener;

    /// Returns the file system.
    fn disk(&self) -> Disk {
        Disk::default()
    }

    /// Returns the files that a repair changes.
    fn repair_site(&self, data_dir: &Path, log: wal::Disk) -> MemberFiles {
        MemberFiles::new(data_dir, Arc::new(log), self.open_store())
    }

    /// Returns a number that no other process gets.
    fn random(&mut self) -> u128;

    /// Returns the time since 1970, or zero without a clock. Decisions that need it are then left to the running member.
    fn time_of_day(&self) -> Duration {
        Duration::ZERO
    }

    /// Returns the way to the other members.
    fn network(&self) -> Arc<dyn Network>;

    /// Opens the ports. Until the start has ended, `startup_state` has the responses at the peer URLs.
    fn listen(&mut self, startup_state: StartupState) -> Result<(), String>;

    /// Returns the members that the flags or a discovery name.
    async fn discover(&mut self) -> Result<Initial, String>;

    /// Returns the peer URLs that `running` lists for the member `own` of `listed`, if the two clusters differ only in the
    /// spelling of addresses.
    async fn resolve(&mut self, listed: &Cluster, own: MemberId, running: &[Member]) -> Option<Vec<String>>;

    /// Checks that this program may join the cluster of the member at `url`.
    async fn check_version(&mut self, url: &str) -> Result<(), String>;

    /// Checks the running members before etcd's data is imported.
    async fn check_import(&mut self, known: &KnownMembers) -> Result<(), String>;

    /// Asks the leader among `urls` to add this process as a learner. Returns its ID and the URL of the leader, or the
    /// reason to wait.
    async fn admit(&mut self, urls: &[String], nonce: u64) -> Result<(MemberId, String), String>;

    /// Adds this process as a learner through the client API.
    async fn add_replica(&mut self, replica: &NewReplica) -> Addition;

    /// Returns the members that the newest state of the backup has. Backups of earlier versions name none.
    async fn backup_members(&mut self) -> Result<Vec<Member>, String>;

    /// Restores the newest state of the backup into `staging`, unless it is there. The ID of `founder.cluster` only
    /// identifies the members.
    async fn restore(&mut self, staging: Arc<Staging>, founder: NewMember) -> Result<Restored, String>;

    /// Fetches the store of the member at `url` for the repair of `member`.
    async fn fetch_store(
        &mut self,
        url: &str,
        member: (ClusterId, MemberId, Option<Stage>),
        request: &Request,
    ) -> Fetched;

    /// Reports the present activity to a service manager.
    fn report(&mut self, _activity: Activity) {}

    /// Records an event of the member.
    fn record(&self, _event: model::MemberEvent) {}
}

/// The applied state of a running member.
#[derive(Clone, Debug)]
pub struct NodeView {
    /// The members.
    pub cluster: Arc<Cluster>,
    /// The applied log, without the founding.
    pub lineage: Lineage,
    /// Term of the last applied entry.
    pub term: u64,
    /// Revision of the store.
    pub revision: i64,
    /// Whether the member has had a quorum since its start.
    pub is_ready: bool,
    /// Whether it knows a leader.
    pub has_leader: bool,
    /// Revision of the users and roles.
    pub auth_revision: u64,
    /// Connections of clients.
    pub clients: u64,
    /// The time since 1970, or zero without a clock.
    pub time_of_day: Duration,
}

impl NodeView {
    /// Returns the view of a member that has applied nothing.
    pub fn new(cluster: Arc<Cluster>) -> NodeView {
        NodeView {
            cluster,
            lineage: Lineage::default(),
            term: 0,
            revision: 0,
            is_ready: false,
            has_leader: false,
            auth_revision: 0,
            clients: 0,
            time_of_day: Duration::ZERO,
        }
    }
}

/// The node of a running member.
#[async_trait]
pub trait Node: Send + Sync + 'static {
    /// Returns its state, unless it is gone.
    fn view(&self) -> Option<NodeView>;

    /// Waits until the entries that were committed before the start are applied. Returns whether it still runs.
    async fn replayed(&self) -> bool;

    /// Completes when it has had a quorum.
    async fn ready(&self);

    /// Completes when it has stopped.
    async fn stopped(&self);

    /// Returns a digest of its keys, leases, users and roles. Reads all of them.
    async fn digest(&self) -> Result<u64, String>;

    /// Returns whether it has a connection to a member.
    fn is_connected(&self, member: MemberId) -> bool;

    /// Sets the ID of the founding.
    fn set_founding(&self, id: u128);

    /// Sets the message about other histories that its status lists among the errors.
    fn set_problem(&self, problem: Option<String>);

    /// Sets the metrics: the number of members with another history, and whether both sides take writes.
    fn set_diverged(&self, _members: usize, _is_split_brain: bool) {}

    /// Reports an attempt to read and write the marks of promotions, with the message for its status if that has failed.
    fn report_marks(&self, _failure: Option<String>) {}

    /// Returns whether a quorum confirms a read that begins now.
    async fn has_quorum(&self) -> bool {
        false
    }

    /// Returns the row of its store's metadata with this key.
    fn meta_row(&self, _key: &str) -> Option<Vec<u8>> {
        None
    }

    /// Makes all clients reload, above every revision that another history has used. Completes when that is committed.
    async fn raise_revision(&self);

    /// Starts an election if there is no leader.
    fn campaign(&self);
}
