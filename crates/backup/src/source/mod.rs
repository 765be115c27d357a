//! A node as the source of a continuous backup: its applied log, its snapshots and its role. Only this module connects
//! the uploader to the node, in a member and in the simulator.

mod marks;
mod redaction;

pub use marks::DestinationMarks;

use crate::{Archive, Notice, Role, Snapshot};
use futures::future::BoxFuture;
use model::{Command, MemberEvent, Request, Revision};
use node::{AppliedEntry, Handle, SnapshotSource};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// Returns the contents of a backup.
pub(crate) fn backup_source(source: &SnapshotSource) -> snapshot::Source<'_> {
    snapshot::Source {
        view: &source.view,
        applied: source.applied,
        configuration: &source.configuration,
        version: &source.version,
    }
}

/// Returns the receiver through which a node adds its applied log to `archive`, without the secrets of logins.
pub fn log_archive(archive: Arc<Archive>) -> Arc<dyn node::LogArchive> {
    Arc::new(AppliedLog(archive))
}

struct AppliedLog(Arc<Archive>);

impl node::LogArchive for AppliedLog {
    fn append(&self, entries: &[AppliedEntry], revision: Revision, time_of_day: Duration) {
        let redact = |entry: &AppliedEntry| redaction::redact(entry.command.as_ref()?);
        let logins = Vec::from_iter(entries.iter().map(redact));
        let entries = entries.iter().zip(&logins).map(|(entry, login)| {
            let command = login.as_deref().or(entry.command.as_deref());
            (entry.index.0, entry.term.0, command)
        });
        self.0.append(entries, revision.0, time_of_day.as_millis() as u64);
    }

    fn problem(&self, time_of_day: Duration) -> Option<String> {
        self.0.problem(time_of_day.as_millis() as u64)
    }

    fn restorable(&self) -> Option<(Revision, Duration)> {
        let point = self.0.restorable()?;
        Some((Revision(point.revision), Duration::from_millis(point.time_ms)))
    }
}

/// The node, and the runtime that its requests run in.
pub struct NodeSource(Handle, tokio::runtime::Handle);

impl NodeSource {
    /// Returns the source of an uploader. Must be called within the runtime of the node.
    pub fn new(node: Handle) -> NodeSource {
        NodeSource(node, tokio::runtime::Handle::current())
    }
}

impl crate::Member for NodeSource {
    fn ids(&self) -> (u64, u64) {
        (self.0.cluster_id().0, self.0.member_id().0)
    }

    fn role(&self) -> (Role, u64) {
        // Without a leader, other members may have newer data.
        let Some(leader) = self.0.leader() else {
            return (Role::Standby, 0);
        };
        let (cluster, own) = (self.0.cluster(), self.0.member_id());
        let voters = cluster.voters().count();
        // The leader has the most work, so it uploads only if it is alone.
        let mut candidates = cluster.voters().filter(|voter| voter.id != leader || voters == 1);
        let role = match candidates.position(|voter| voter.id == own) {
            Some(rank) => Role::Candidate { rank: rank as u32 },
            None => Role::Standby,
        };
        (role, leader.0)
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Snapshot, String>> {
        Box::pin(async {
            let node = self.0.clone();
            let task = self
                .1
                .spawn(async move { node.maintenance().snapshot_for_archive().await });
            let source = task.await.map_err(|error| error.to_string())?;
            source.map(snapshot).map_err(|error| error.to_string())
        })
    }

    fn time_ms(&self) -> u64 {
        self.0.time_of_day().as_millis() as u64
    }

    fn founding(&self) -> Option<u128> {
        self.0.founding()
    }

    fn applied(&self) -> u64 {
        self.0.applied().0
    }

    fn members(&self) -> Option<Vec<u8>> {
        serde_json::to_vec(&Vec::from_iter(self.0.cluster().members())).ok()
    }

    fn read_barrier(&self) -> Option<BoxFuture<'_, Result<(), String>>> {
        Some(Box::pin(async {
            let node = self.0.clone();
            let task = self.1.spawn(async move { node.read_barrier().await });
            let result = task.await.map_err(|error| error.to_string())?;
            result.map_err(|error| error.to_string())
        }))
    }

    fn is_write(&self, command: &[u8]) -> bool {
        // Each start of a member causes these requests, and a restored cluster has other members.
        !Command::decode(command.to_vec().into()).is_ok_and(|command| {
            matches!(
                command.request,
                Request::ClusterMemberAttrSet(_) | Request::ClusterVersionSet(_)
            )
        })
    }

    fn snapshot_bytes(&self) -> u64 {
        let status = self.0.maintenance().status(&self.0.root());
        status.map_or(0, |status| status.db_size.max(0) as u64)
    }

    fn notice(&self, notice: Notice) {
        let event = match notice {
            Notice::SnapshotUploaded(revision) => MemberEvent::BaseSnapshotUploaded {
                revision: Revision(revision),
            },
            Notice::Failed(error) => MemberEvent::BackupFailed { error },
            Notice::Recovered => MemberEvent::BackupRecovered,
        };
        self.0.events().push(self.0.time_of_day(), event);
    }
}

fn snapshot(source: SnapshotSource) -> Snapshot {
    let view = source.view.clone();
    Snapshot {
        index: source.applied.0.0,
        revision: source.revision.0,
        hash: Box::new(move || {
            let hash = view.hash_kv().ok()?;
            Some(crate::KvHash {
                hash: hash.hash,
                compact_revision: hash.compact_revision.0,
                revision: hash.hash_revision.0,
            })
        }),
        write: Box::new(move |mut out| {
            let backup = backup_source(&source);
            let layout = snapshot::compute_layout(&backup).map_err(io::Error::other)?;
            snapshot::write(&backup, layout, &mut out).map_err(io::Error::other)
        }),
    }
}
