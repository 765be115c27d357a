//! Connects the node with continuous backup.

use anyhow::Context;
use backup::source::{DestinationMarks, NodeSource, log_archive};
use backup::{Archive, Key, Location, Reader, Uploader};
use config::Backup;
use futures::future::BoxFuture;
use node::Handle;
use prometheus::Registry;
use startup::data_dir::{NewMember, Staging};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// Time limit for the end of the uploader, which has a shorter one of its own.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Continuous backup, before the node runs.
pub(crate) struct ContinuousBackup {
    settings: Backup,
    key: Option<Key>,
    archive: Arc<Archive>,
}

/// A running uploader.
pub(crate) struct RunningBackup {
    stop: oneshot::Sender<()>,
    abort: oneshot::Sender<()>,
    finished: BoxFuture<'static, ()>,
}

impl ContinuousBackup {
    /// Reads the encryption key and registers the metrics. Sends no request to the destination.
    pub(crate) fn new(settings: &Backup, registry: &Registry) -> anyhow::Result<ContinuousBackup> {
        let key = settings.key_file.as_deref().map(Key::read).transpose()?;
        Ok(ContinuousBackup {
            settings: settings.clone(),
            key,
            archive: Arc::new(Archive::new(registry).context("cannot register metrics")?),
        })
    }

    /// Returns the receiver of the applied log.
    pub(crate) fn log_archive(&self) -> Arc<dyn node::LogArchive> {
        log_archive(self.archive.clone())
    }

    /// Returns the marks of promotions in the destination.
    pub(crate) fn promotion_marks(&self) -> Arc<dyn startup::PromotionMarks> {
        let location = self.settings.location.clone();
        Arc::new(DestinationMarks::new(
            Arc::new(move || location.open()),
            self.key.clone(),
        ))
    }

    /// Starts the uploads.
    pub(crate) fn start(self, node: Handle) -> RunningBackup {
        let Backup {
            location,
            interval,
            snapshot_interval,
            retention,
            ..
        } = self.settings;
        let options = backup::Options {
            destination: location.to_string(),
            interval,
            snapshot_interval,
            retention,
            key: self.key,
        };
        let open = Arc::new(move || location.open());
        let member = NodeSource::new(node);
        let uploader = Uploader::new(options, open, self.archive, Arc::new(member));
        let ((stop, stopped), (abort, aborted)) = (oneshot::channel(), oneshot::channel());
        let finished: BoxFuture<'static, ()> =
            match uploader.spawn(async { drop(stopped.await) }, async { drop(aborted.await) }) {
                Ok(finished) => Box::pin(finished),
                // The status and the metrics report a backup without an uploader.
                Err(error) => {
                    tracing::error!(%error, "cannot start the continuous backup");
                    Box::pin(async {})
                }
            };
        RunningBackup {
            stop,
            abort,
            finished,
        }
    }
}

impl RunningBackup {
    /// Ends the uploads at once.
    pub(crate) async fn abort(self) {
        let _ = self.abort.send(());
        self.finished.await;
    }

    /// Uploads the last entries. Call it after the node has stopped.
    pub(crate) async fn stop(self) {
        let _ = self.stop.send(());
        if tokio::time::timeout(STOP_TIMEOUT, self.finished).await.is_err() {
            tracing::warn!(
                error = "timeout",
                "the last writes are not in the continuous backup"
            );
        }
    }
}

fn open(settings: Option<Backup>) -> anyhow::Result<(Reader, Location)> {
    let settings = settings.context("there is no backup destination")?;
    let key = settings.key_file.as_deref().map(Key::read).transpose()?;
    Ok((
        Reader::new(settings.location.open()?, key.into_iter().collect())?,
        settings.location,
    ))
}

/// Returns the members in the newest state of the backup. Blocks.
pub(crate) fn members(settings: Option<Backup>) -> anyhow::Result<Vec<state_machine::membership::Member>> {
    let (reader, _) = open(settings)?;
    backup::bootstrap::backup_members(&reader).map_err(|error| anyhow::anyhow!("{error}"))
}

/// Restores that state into `staging`. Blocks.
pub(crate) fn stage(
    settings: Option<Backup>,
    open_store: &node::StoreOpener,
    staging: &Staging,
    founder: &NewMember,
) -> anyhow::Result<startup::Restored> {
    let (reader, location) = open(settings)?;
    backup::bootstrap::stage((&reader, &location), open_store, staging, founder)
        .map_err(|error| anyhow::anyhow!("{error}"))
}
