//! Verifies the snapshots that this member sends and receives. Both sides do, because the other may be an older version.
//! Converts them for such a version.

use super::IntegrityBug;
use crate::data_dir::link_tree;
use crate::jobs::{Job, NEVER};
use crate::shared::Shared;
use crate::{Error, Handle, OverlapBug, Result};
use bytes::Bytes;
use model::pb::etcdserverpb::AlarmRequest;
use model::{MemberId, Request};
use raft_engine::{Checkpoint, Transport};
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::{Backend, Pace, Verified};

/// A snapshot that waits for its verification.
pub(crate) struct Outgoing {
    to: u64,
    message: Bytes,
    checkpoint: Checkpoint,
    store: Arc<dyn Backend>,
    /// The receiver cannot read the format of the checkpoint.
    needs_conversion: bool,
}

impl Outgoing {
    pub fn receiver(&self) -> MemberId {
        MemberId(self.to)
    }
}

/// The engine's transport. Holds snapshots back until [`SnapshotSender`] has verified them.
pub(crate) struct VerifyingTransport {
    pub inner: Arc<dyn Transport>,
    pub node: Weak<Shared>,
}

impl Transport for VerifyingTransport {
    fn send(&self, to: u64, messages: Vec<Bytes>) {
        self.inner.send(to, messages);
    }

    fn send_snapshot(&self, to: u64, message: Bytes, checkpoint: Checkpoint) {
        let Some(node) = self.node.upgrade() else { return };
        let outgoing = Outgoing {
            to,
            message,
            checkpoint,
            store: node.store.backend(),
            needs_conversion: false,
        };
        if node.state.store.format() == mvcc::FORMAT_INITIAL {
            return node.queue_snapshot(outgoing, mvcc::FORMAT_INITIAL);
        }
        node.integrity.unasked.lock().push(outgoing);
        node.notifiers.snapshots.notify_one();
    }
}

/// Verifies snapshots and passes them to the transport.
pub(crate) struct SnapshotSender(pub Arc<Shared>);

impl Job for SnapshotSender {
    fn turn(&mut self, _now: Duration) -> Duration {
        let node = &self.0;
        let waiting = std::mem::take(&mut *node.integrity.outgoing.lock());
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
                needs_conversion,
            } = snapshot;
            let verified = node
                .verify_own(store, checkpoint.path())
                .map_err(mvcc::Error::from);
            let prepared = verified.and_then(|()| match needs_conversion {
                true => node.convert(checkpoint),
                false => Ok(checkpoint.clone()),
            });
            match prepared {
                Ok(checkpoint) => node
                    .options
                    .transport
                    .send_snapshot(*to, message.clone(), checkpoint),
                // The engine counts a dropped checkpoint as a failed transfer.
                Err(error) => {
                    tracing::warn!(peer = %MemberId(*to), %error, "not sending a snapshot that is not verified")
                }
            }
        }
        NEVER
    }
}

impl Shared {
    pub fn take_unasked_snapshots(&self) -> Vec<Outgoing> {
        std::mem::take(&mut *self.integrity.unasked.lock())
    }

    /// Sends a snapshot to a member that reads formats up to `format`, after the verification and conversion it needs.
    pub fn queue_snapshot(&self, mut snapshot: Outgoing, format: u8) {
        snapshot.needs_conversion = format < self.state.store.format();
        let needs_verification =
            snapshot.store.checkpoint_verifier().is_some() && !IntegrityBug::DamageSent.is_on();
        if !needs_verification && !snapshot.needs_conversion {
            return self
                .options
                .transport
                .send_snapshot(snapshot.to, snapshot.message, snapshot.checkpoint);
        }
        self.integrity.outgoing.lock().push(snapshot);
        self.wakeups.snapshots.wake();
    }

    /// Returns a copy in the format of earlier versions. Other members may be receiving the checkpoint itself.
    fn convert(&self, checkpoint: &Checkpoint) -> mvcc::Result<Checkpoint> {
        tracing::info!(
            index = checkpoint.index(),
            "converting a snapshot for a member that runs an earlier version"
        );
        let links = Checkpoint::new(self.scratch("converting"), 0, 0);
        link_tree(checkpoint.path(), links.path())
            .map_err(|error| storage::Error::Engine(error.to_string()))?;
        let store = (self.options.open_store)(links.path())?;
        mvcc::downgrade(&*store)?;
        let converted = checkpoint.converted(self.scratch("converted"));
        store.checkpoint(converted.path())?;
        Ok(converted)
    }

    /// Writes a checkpoint of `store`, unless it is known to be damaged.
    pub fn checkpoint(&self, store: &Arc<dyn Backend>, dir: &Path) -> storage::Result<()> {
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
        self.at_full_speed(|pace| verify(dir, pace))
            .map_err(|error| self.note_store_error(store, error))
    }

    fn verify_received(&self, dir: &Path) -> storage::Result<()> {
        if let Some(verify) = self.store.backend().checkpoint_verifier() {
            return self.at_full_speed(|pace| verify(dir, pace));
        }
        // Opening a store adds files to its directory.
        let links = Checkpoint::new(self.scratch("received"), 0, 0);
        link_tree(dir, links.path()).map_err(|error| storage::Error::Engine(error.to_string()))?;
        let store = (self.options.open_store)(links.path())?;
        self.at_full_speed(|pace| store.verify(&self.scratch("verify"), pace))
    }

    /// Returns whether a received snapshot lacks entries that this member has applied.
    fn has_diverged_from(&self, dir: &Path) -> Result<bool, apply::Error> {
        let (own, _) = self.state.lineage(self.applied_index.get());
        if own.head == 0 || startup::StartBug::LineageNotCompared.is_on() {
            return Ok(false);
        }
        let links = Checkpoint::new(self.scratch("lineage"), 0, 0);
        link_tree(dir, links.path()).map_err(|error| storage::Error::Engine(error.to_string()))?;
        let received = apply::load_lineage(&*(self.options.open_store)(links.path())?.snapshot()?)?;
        Ok(lineage::compare(&received, &own) == lineage::Relation::Diverged)
    }

    fn at_full_speed(
        &self,
        verify: impl FnOnce(Pace<'_>) -> storage::Result<Verified>,
    ) -> storage::Result<()> {
        let pace = Pace {
            bytes_per_second: None,
            pause: &|_| !self.is_stopping(),
        };
        match verify(pace)? {
            Verified::Intact { .. } => Ok(()),
            Verified::Interrupted => Err(storage::Error::Engine("the member is stopping".to_owned())),
        }
    }
}

impl Handle {
    /// Compares all checksums of a received snapshot, and its history with that of this member. Blocks. Call it before the
    /// engine gets the snapshot, because the engine gives up the log for it.
    pub fn verify_received_snapshot(&self, dir: &Path) -> Result<()> {
        if IntegrityBug::DamageInstalled.is_on() {
            return Ok(());
        }
        self.node.verify_received(dir).map_err(|error| {
            self.node.integrity.metrics.rejected_snapshots.inc();
            Error::Fault(match error {
                storage::Error::Corrupt(reason) => format!("the snapshot is corrupt: {reason}"),
                error => format!("the snapshot cannot be verified: {error}"),
            })
        })?;
        match self.node.has_diverged_from(dir) {
            Ok(false) => Ok(()),
            Ok(true) => Err(Error::Fault(
                "the snapshot has another history than this member".to_owned(),
            )),
            Err(error) => Err(Error::Fault(format!("the snapshot cannot be verified: {error}"))),
        }
    }

    /// Returns a verified copy of the store for the repair of `member`, with at least the entry `index_min`. With
    /// `needs_new_entry`, the copy contains an entry that this call commits, which needs a quorum.
    pub async fn store_for_repair(
        &self,
        member: MemberId,
        index_min: u64,
        needs_new_entry: bool,
    ) -> Result<Checkpoint> {
        let refuse = |reason: String| Err(Error::Fault(reason));
        if let Err(error) = self.node.check_undamaged() {
            return refuse(error.to_string());
        }
        if needs_new_entry && !IntegrityBug::NoNewEntry.is_on() {
            // Lists the alarms. It changes nothing, and every version can apply it.
            self.node
                .propose_internal(Request::Alarm(AlarmRequest::default()))
                .await?;
        }
        if member == self.member_id() || self.cluster().member(member).is_none() {
            return refuse(format!("{member} is not another member of this cluster"));
        }
        let applied = self.applied().0;
        if applied < index_min {
            return refuse(format!(
                "its store is at index {applied}, but {index_min} is needed"
            ));
        }
        // A copy lacks the writes that wait for this member's log. Another member may have a faster disk.
        let deadline = self.node.clock.now() + self.election_timeout();
        while self.node.store.held.written(applied) < applied && !OverlapBug::HeldWritesMissing.is_on() {
            if self.node.clock.now() >= deadline {
                return refuse("the disk of its log is slow".to_owned());
            }
            tokio::time::sleep(self.node.options.heartbeat / 10).await;
        }
        let node = self.node.shared.clone();
        let copy = self.node.blocking(move || {
            let (store, copy) = (
                node.store.backend(),
                Checkpoint::new(node.scratch("repair"), applied, 0),
            );
            node.checkpoint(&store, copy.path())?;
            node.verify_own(&store, copy.path()).map(|()| copy)
        });
        copy.await?.map_err(|error| Error::Fault(error.to_string()))
    }
}
