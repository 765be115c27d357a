//! Connects the node with continuous backup.

use anyhow::Context;
use archive::{Archive, Key, Role, Snapshot, Uploader};
use config::Backup;
use futures::future::BoxFuture;
use model::{Command, Request, Revision};
use node::{AppliedEntry, Handle, SnapshotSource};
use prometheus::Registry;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Time limit for the end of the uploader, which has a shorter one of its own.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Continuous backup, before the node runs.
pub struct ContinuousBackup {
    settings: Backup,
    key: Option<Key>,
    archive: Arc<Archive>,
}

/// A running uploader.
pub struct RunningBackup {
    stop: oneshot::Sender<()>,
    finished: BoxFuture<'static, ()>,
}

impl ContinuousBackup {
    /// Reads the encryption key and registers the metrics. Sends no request to the destination.
    pub fn new(settings: &Backup, registry: &Registry) -> anyhow::Result<ContinuousBackup> {
        let key = settings.key_file.as_deref().map(Key::read).transpose()?;
        Ok(ContinuousBackup {
            settings: settings.clone(),
            key,
            archive: Arc::new(Archive::new(registry).context("cannot register metrics")?),
        })
    }

    /// Returns the receiver of the applied log.
    pub fn log_archive(&self) -> Arc<dyn node::LogArchive> {
        Arc::new(AppliedLog(self.archive.clone()))
    }

    /// Starts the uploads.
    pub fn start(self, node: Handle) -> RunningBackup {
        let Backup {
            location,
            interval,
            snapshot_interval,
            retention,
            ..
        } = self.settings;
        let options = archive::Options {
            destination: location.to_string(),
            interval,
            snapshot_interval,
            retention,
            key: self.key,
        };
        let open = Arc::new(move || location.open());
        let member = Member(node, tokio::runtime::Handle::current());
        let uploader = Uploader::new(options, open, self.archive, Arc::new(member));
        let (stop, stopped) = oneshot::channel();
        let finished: BoxFuture<'static, ()> = match uploader.spawn(async { drop(stopped.await) }) {
            Ok(finished) => Box::pin(finished),
            // The status and the metrics report a backup without an uploader.
            Err(error) => {
                tracing::error!(%error, "cannot start the continuous backup");
                Box::pin(async {})
            }
        };
        RunningBackup { stop, finished }
    }
}

impl RunningBackup {
    /// Uploads the last entries. Call it after the node has stopped.
    pub async fn stop(self) {
        let _ = self.stop.send(());
        if tokio::time::timeout(STOP_TIMEOUT, self.finished).await.is_err() {
            tracing::warn!(
                error = "timeout",
                "the last writes are not in the continuous backup"
            );
        }
    }
}

struct AppliedLog(Arc<Archive>);

impl node::LogArchive for AppliedLog {
    fn append(&self, entries: &[AppliedEntry], revision: Revision, time_of_day: Duration) {
        let entries = entries
            .iter()
            .map(|entry| (entry.index.0, entry.term.0, entry.command.as_deref()));
        self.0.append(entries, revision.0, time_of_day.as_millis() as u64);
    }

    fn problem(&self, time_of_day: Duration) -> Option<String> {
        self.0.problem(time_of_day.as_millis() as u64)
    }
}

/// The node, and the runtime that its requests run in.
struct Member(Handle, tokio::runtime::Handle);

impl archive::Member for Member {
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
            let task = self.1.spawn(async move { node.snapshot_for_archive().await });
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
        let members = self
            .0
            .cluster()
            .members()
            .map(membership::Member::to_pb)
            .collect();
        Some(peer::members_to_json(members))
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
        let status = self.0.status(&self.0.root());
        status.map_or(0, |status| status.db_size.max(0) as u64)
    }
}

fn snapshot(source: SnapshotSource) -> Snapshot {
    let view = source.view.clone();
    Snapshot {
        index: source.applied.0.0,
        revision: source.revision.0,
        hash: Box::new(move || {
            let hash = view.hash_kv().ok()?;
            Some(archive::KvHash {
                hash: hash.hash,
                compact_revision: hash.compact_revision.0,
                revision: hash.hash_revision.0,
            })
        }),
        write: Box::new(move |mut out| {
            let backup = crate::etcd_database::backup_source(&source);
            let layout = backup::compute_layout(&backup).map_err(io::Error::other)?;
            backup::write(&backup, layout, &mut out).map_err(io::Error::other)
        }),
    }
}
