//! The flags of a member.

use super::backup::Backup;
use startup::data_dir::NewMember;
use state_machine::membership::{Cluster, InitialCluster};

/// The settings of a member that an operator writes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Flags {
    pub name: String,
    pub initial_cluster: String,
    pub token: String,
    pub is_existing: bool,
    pub force: bool,
    /// `--unsafe-allow=partial-bootstrap`.
    pub allows_partial_bootstrap: bool,
    pub replaces: bool,
    pub is_replica: bool,
    pub accepted_log_loss: u64,
    pub keeps_revision: bool,
    /// Whether the program is etcd or a version without foundings, which has no supervisor.
    pub is_earlier: bool,
    pub backup: Option<Backup>,
}

impl Flags {
    /// Returns the cluster that these flags found.
    pub(crate) fn founder(&self) -> Result<NewMember, String> {
        let members = InitialCluster::parse(&self.initial_cluster).map_err(|error| error.to_string())?;
        let cluster = Cluster::bootstrap(&members, &self.token).map_err(|error| error.to_string())?;
        let own = cluster
            .member_by_name(&self.name)
            .ok_or("the flags lack this member")?
            .id;
        Ok(NewMember { cluster, own })
    }
}
