//! Verifies the snapshots that this member sends and receives. Both sides do, because the other may be an older version.
//! Converts them for members with another storage engine.

use super::{Integrity, IntegrityBug};
use crate::jobs::job::{Job, NEVER};
use crate::store::data_dir::link_tree;
use crate::{Error, Maintenance, OverlapBug, Result};
use bytes::Bytes;
use model::MemberId;
use raft_engine::{Checkpoint, Transport};
use startup::engines::{engine_files, identify};
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::{Backend, Pace, Verified};
use support::seeded_bugs::seeded_bug;

/// A snapshot that waits for its verification.
pub(super) struct Outgoing {
    pub(super) to: u64,
    message: Bytes,
    checkpoint: Checkpoint,
    store: Arc<dyn Backend>,
    /// The receiver cannot open the files of this member's engine.
    needs_rows: bool,
}

/// The engine's transport. Holds snapshots back until [`SnapshotSender`] has verified them.
pub(crate) struct VerifyingTransport {
    pub(crate) inner: Arc<dyn Transport>,
    pub(crate) integrity: Weak<Integrity>,
}

impl Transport for VerifyingTransport {
    fn send(&self, to: u64, messages: Vec<Bytes>) {
        self.inner.send(to, messages);
    }

    fn send_snapshot(&self, to: u64, message: Bytes, checkpoint: Checkpoint) {
        let Some(integrity) = self.integrity.upgrade() else {
            return;
        };
        let outgoing = Outgoing {
            to,
            message,
            checkpoint,
            store: integrity.node.store.backend(),
            needs_rows: false,
        };
        integrity.unasked.lock().push(outgoing);
        integrity.has_unasked.notify_one();
    }
}

/// Verifies snapshots and passes them to the transport.
pub(crate) struct SnapshotSender(pub Arc<Integrity>);

impl Job for SnapshotSender {
    fn turn(&mut self, _now: Duration) -> Duration {
        let integrity = &self.0;
        let waiting = std::mem::take(&mut *integrity.outgoing.lock());
        for (position, snapshot) in waiting.iter().enumerate() {
            // Raft has given up on an earlier snapshot for the same member.
            if waiting[position + 1..]
                .iter()
                .any(|later| later.to == snapshot.to)
            {
                continue;
            }
            let Outgoing {
                to,
                message,
                checkpoint,
                store,
                needs_rows,
            } = snapshot;
            let verified = integrity
                .verify_own(store, checkpoint.path())
                .map_err(mvcc::Error::from);
            let prepared = verified.and_then(|()| match needs_rows {
                true => integrity.export(store, checkpoint),
                false => Ok(checkpoint.clone()),
            });
            match prepared {
                Ok(checkpoint) => {
                    integrity
                        .node
                        .resources
                        .transport
                        .send_snapshot(*to, message.clone(), checkpoint)
                }
                // The engine counts a dropped checkpoint as a failed transfer.
                Err(error) => {
                    tracing::warn!(peer = %MemberId(*to), %error, "not sending a snapshot that is not verified")
                }
            }
        }
        NEVER
    }
}

impl Integrity {
    pub(super) fn take_unasked_snapshots(&self) -> Vec<Outgoing> {
        std::mem::take(&mut *self.unasked.lock())
    }

    /// Sends a snapshot to a member that runs `engine`, after the verification and conversion it needs.
    #[seeded_bug(IntegrityBug::DamageSent, snapshot.store.checkpoint_verifier().is_some() => false)]
    pub(super) fn queue_snapshot(&self, mut snapshot: Outgoing, engine: Option<&str>) {
        snapshot.needs_rows = needs_rows(&*snapshot.store, engine);
        let needs_verification = snapshot.store.checkpoint_verifier().is_some();
        if !needs_verification && !snapshot.needs_rows {
            return self.node.resources.transport.send_snapshot(
                snapshot.to,
                snapshot.message,
                snapshot.checkpoint,
            );
        }
        self.outgoing.lock().push(snapshot);
        self.node.wakeups.snapshots.wake();
    }

    /// Returns the rows of a checkpoint of `store`, for a member with another engine.
    fn export(&self, store: &Arc<dyn Backend>, checkpoint: &Checkpoint) -> mvcc::Result<Checkpoint> {
        tracing::info!(
            index = checkpoint.index(),
            "exporting a snapshot for a member with another storage engine"
        );
        let (_links, copy) = self.open_linked(checkpoint.path(), "exporting")?;
        let exported = checkpoint.converted(self.scratch("exported"));
        match self.until_stop(|pace| startup::engines::export(&*copy, exported.path(), pace)) {
            Err(mvcc::Error::Storage(error)) => Err(self.note_store_error(store, error).into()),
            result => result.map(|()| exported),
        }
    }

    /// Opens the checkpoint in `dir` through hard links, because opening a store adds files to its directory. The links are
    /// removed with the first result.
    fn open_linked(&self, dir: &Path, purpose: &str) -> storage::Result<(Checkpoint, Arc<dyn Backend>)> {
        let links = Checkpoint::new(self.scratch(purpose), 0, 0);
        link_tree(dir, links.path()).map_err(|error| storage::Error::Engine(error.to_string()))?;
        let store = (self.node.resources.open_store)(links.path())?;
        Ok((links, store))
    }

    /// Writes a checkpoint of `store`, unless it is known to be damaged.
    pub(crate) fn checkpoint(&self, store: &Arc<dyn Backend>, dir: &Path) -> storage::Result<()> {
        self.check_undamaged()?;
        store
            .checkpoint(dir)
            .map_err(|error| self.note_store_error(store, error))
    }

    fn check_undamaged(&self) -> storage::Result<()> {
        self.store_damage()
            .map_or(Ok(()), |reason| Err(storage::Error::Corrupt(reason)))
    }

    /// Verifies a checkpoint of `store`.
    fn verify_own(&self, store: &Arc<dyn Backend>, dir: &Path) -> storage::Result<()> {
        self.check_undamaged()?;
        let Some(verify) = store.checkpoint_verifier() else {
            return Ok(());
        };
        self.at_full_speed(|pace| verify(&engine_files(dir), pace))
            .map_err(|error| self.note_store_error(store, error))
    }

    fn verify_received(&self, dir: &Path) -> storage::Result<()> {
        let own = self.node.store.backend();
        if let (Some(own), Some(sent)) = (own.name(), identify(dir))
            && own != sent
            // The files of an engine that an embedding program opens by itself can look like those of any other.
            && let Ok(Some(store)) = startup::data_dir::current_store(&self.node.resources.data_dir)
            && identify(&store).as_deref() == Some(own)
        {
            return Err(storage::Error::Engine(format!(
                "it has the files of {sent}, but this member runs {own}; if this repeats, upgrade the sender"
            )));
        }
        self.until_stop(|pace| startup::engines::import(dir, &self.node.resources.open_store, pace))?;
        if let Some(verify) = own.checkpoint_verifier() {
            return self.at_full_speed(|pace| verify(&engine_files(dir), pace));
        }
        let (_links, store) = self.open_linked(dir, "received")?;
        self.at_full_speed(|pace| store.verify(&self.scratch("verify"), pace))
    }

    /// Returns whether a received snapshot lacks entries that this member has applied.
    #[seeded_bug(startup::StartBug::LineageNotCompared, return Ok(false))]
    fn has_diverged_from(&self, dir: &Path) -> Result<bool, state_machine::Error> {
        let (own, _) = self.node.state.lineage(self.node.applied_index.get());
        if own.head == 0 {
            return Ok(false);
        }
        let (_links, store) = self.open_linked(dir, "lineage")?;
        let received = state_machine::load_lineage(&*store.snapshot()?)?;
        Ok(state_machine::lineage::compare(&received, &own) == state_machine::lineage::Relation::Diverged)
    }

    fn until_stop<T>(&self, work: impl FnOnce(Pace<'_>) -> T) -> T {
        work(Pace {
            bytes_per_second: None,
            pause: &|_| !self.node.is_stopping(),
        })
    }

    fn at_full_speed(
        &self,
        verify: impl FnOnce(Pace<'_>) -> storage::Result<Verified>,
    ) -> storage::Result<()> {
        match self.until_stop(verify)? {
            Verified::Intact { .. } => Ok(()),
            Verified::Interrupted => Err(storage::Error::Engine("the member is stopping".to_owned())),
        }
    }
}

/// Returns whether a member that has reported `engine` needs the rows of `store` instead of its files.
fn needs_rows(store: &dyn Backend, engine: Option<&str>) -> bool {
    engine.is_some_and(|engine| store.name() != Some(engine))
}

impl Maintenance<'_> {
    /// Returns the name of this member's storage engine, which may be empty, and the length of its longest key.
    pub fn store_engine(self) -> (&'static str, usize) {
        let store = self.node.store.backend();
        (store.name().unwrap_or_default(), store.key_bytes_max())
    }

    /// Sets the length of the longest key that the engines of all other members can store.
    pub fn limit_key_bytes(self, bytes: usize) {
        let own = self.store_engine().1;
        self.node.key_bytes_max.store(own.min(bytes), Ordering::Relaxed);
    }

    /// Compares all checksums of a received snapshot, and its history with that of this member. Blocks. Call it before the
    /// engine gets the snapshot, because the engine gives up the log for it. Rows from another storage engine are replaced
    /// by the files of this member's.
    #[seeded_bug(IntegrityBug::DamageInstalled, return Ok(()))]
    pub fn verify_received_snapshot(self, dir: &Path) -> Result<()> {
        self.state.integrity.verify_received(dir).map_err(|error| {
            self.state.integrity.metrics.rejected_snapshots.inc();
            Error::Fault(match error {
                storage::Error::Corrupt(reason) => format!("the snapshot is corrupt: {reason}"),
                error => format!("the snapshot cannot be verified: {error}"),
            })
        })?;
        match self.state.integrity.has_diverged_from(dir) {
            Ok(false) => Ok(()),
            Ok(true) => Err(Error::Fault(
                "the snapshot has diverged from this member".to_owned(),
            )),
            Err(error) => Err(Error::Fault(format!("the snapshot cannot be verified: {error}"))),
        }
    }

    /// Returns a verified copy of the store for the repair of `member`, with at least the entry `index_min`. With
    /// `needs_new_entry`, the copy contains an entry that this call commits, which needs a quorum. If the member has reported
    /// its storage `engine`, the copy needs [`startup::engines::import`].
    #[seeded_bug(IntegrityBug::NoNewEntry, needs_new_entry => false)]
    #[seeded_bug(OverlapBug::HeldWritesMissing, self.node.store.held.written(applied) => applied)]
    pub async fn store_for_repair(
        self,
        engine: Option<String>,
        member: MemberId,
        index_min: u64,
        needs_new_entry: bool,
    ) -> Result<Checkpoint> {
        let refuse = |reason: String| Err(Error::Fault(reason));
        if let Err(error) = self.state.integrity.check_undamaged() {
            return refuse(error.to_string());
        }
        if needs_new_entry {
            self.node.propose_no_op().await?;
        }
        if member == self.node.member || self.node.state.cluster().member(member).is_none() {
            return refuse(format!("{member} is not another member of this cluster"));
        }
        let applied = self.node.applied_index.get().0;
        if applied < index_min {
            return refuse(format!(
                "its store is at index {applied}, but {index_min} is needed"
            ));
        }
        // A copy lacks the writes that wait for this member's log. Another member may have a faster disk.
        let deadline = self.node.clock.now() + self.node.options.election_timeout;
        while self.node.store.held.written(applied) < applied {
            if self.node.clock.now() >= deadline {
                return refuse("the disk of its log is slow".to_owned());
            }
            tokio::time::sleep(self.node.options.heartbeat / 10).await;
        }
        let integrity = self.state.integrity.clone();
        let copy = self.node.blocking(move || {
            let (store, copy) = (
                integrity.node.store.backend(),
                Checkpoint::new(integrity.scratch("repair"), applied, 0),
            );
            let verified = integrity
                .checkpoint(&store, copy.path())
                .and_then(|()| integrity.verify_own(&store, copy.path()));
            verified.map_err(|error| error.to_string())?;
            match needs_rows(&*store, engine.as_deref()) {
                true => integrity.export(&store, &copy).map_err(|error| error.to_string()),
                false => Ok(copy),
            }
        });
        copy.await?.map_err(Error::Fault)
    }
}
