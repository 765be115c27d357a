//! Connects the node with continuous backup.

use anyhow::Context;
use archive::{Archive, Key, Role, Snapshot, Uploader};
use config::Backup;
use futures::future::BoxFuture;
use model::Revision;
use node::{AppliedEntry, Handle, SnapshotSource};
use prometheus::Registry;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;

/// Continuous backup, before the node runs.
pub struct ContinuousBackup {
    settings: Backup,
    key: Option<Key>,
    archive: Arc<Archive>,
}

/// A running uploader.
pub struct RunningBackup {
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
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
        let uploader = Uploader::new(options, open, self.archive, Arc::new(Member(node)));
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(uploader.run(async {
            let _ = stopped.await;
        }));
        RunningBackup { stop, task }
    }
}

impl RunningBackup {
    /// Uploads the last entries. Call it after the node has stopped.
    pub async fn stop(self) {
        let _ = self.stop.send(());
        // A panic has been reported already.
        let _ = self.task.await;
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

struct Member(Handle);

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
            let source = self.0.snapshot_for_archive().await;
            source.map(snapshot).map_err(|error| error.to_string())
        })
    }

    fn time_ms(&self) -> u64 {
        self.0.time_of_day().as_millis() as u64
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
