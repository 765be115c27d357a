//! Makes a data directory Quorate's.

use crate::bugs::DataDirBug;
use crate::data_dir::import::{self, Import};
use crate::data_dir::log::{Log, last_index};
use crate::data_dir::open::{State, lock_member};
use crate::data_dir::store::{Store, remove_stores};
use crate::data_dir::voters::{can_fork, list};
use crate::data_dir::{DataDir, Identity, StoreOpener, marker, placeholder};
use crate::files::disk::unfinished_name;
use crate::files::error::{At, fail};
use crate::files::{Disk, Layout, Result};
use model::MemberId;
use std::fs::File;
use support::member_dir;
use support::seeded_bugs::seeded_bug;
use tracing::info;

/// A data directory on which only this process can start. Keep it while the member runs.
pub struct Owned {
    layout: Layout,
    disk: Disk,
    identity: Identity,
    is_recorded: bool,
    /// See [`Settings::keeps_placeholder`](crate::Settings::keeps_placeholder).
    pub(crate) keeps_placeholder: bool,
    _locks: Vec<File>,
}

impl DataDir {
    /// Imports etcd's data, if there is any, and keeps etcd from starting. `identity` is that of the log, or of the
    /// member that will create it. `force_new_cluster` accepts data that may differ from that of the other members.
    ///
    /// After a failure or a crash, no data is lost, and this can be repeated.
    pub fn take_over(self, identity: Identity, force_new_cluster: bool) -> Result<Owned> {
        let DataDir {
            layout,
            open_store,
            disk,
            state,
            mut locks,
        } = self;
        let mut is_recorded = false;
        match state {
            State::Quorate(recorded) => {
                let has_store = layout.current_store()?.is_some();
                check_identity(&layout, recorded.filter(|_| has_store), identity)?;
                if force_new_cluster {
                    check_usable(&layout, &open_store)?;
                }
                is_recorded = recorded == Some(identity);
                // The process that wrote the placeholder may have died before the sync.
                disk.sync_dir(&layout.snap())?;
                // An interrupted revert leaves a whole database.
                disk.remove_file(&unfinished_name(&layout.database()))?;
                // An interrupted conversion leaves a second store.
                if has_store {
                    disk.remove_tree(&layout.unfinished_store())?;
                }
            }
            State::Unmarked { store, has_database } => {
                if let Some(mut store) = store {
                    if !force_new_cluster {
                        check_voters(&store)?;
                    }
                    store.repair_and_flush()?;
                }
                let is_new = !layout.member.exists();
                mark(&disk, &layout, has_database)?;
                if is_new {
                    locks.extend(lock_member(&layout)?);
                }
            }
            State::Etcd(import) => {
                import_store(&disk, &layout, &open_store, &(*import)?)?;
                mark(&disk, &layout, true)?;
            }
        }
        Ok(Owned {
            layout,
            disk,
            identity,
            is_recorded,
            keeps_placeholder: false,
            _locks: locks,
        })
    }
}

impl Owned {
    /// Records that the member's log exists. Later starts then reject a missing log, and that of another member.
    pub fn record_log(&mut self) -> Result<()> {
        let (disk, layout) = (&self.disk, &self.layout);
        if self.is_recorded && layout.database().exists() == self.keeps_placeholder {
            return Ok(());
        }
        if self.keeps_placeholder {
            placeholder::replace(disk, layout, Some(self.identity))?;
        } else {
            marker::replace_placeholder(disk, layout, self.identity)?;
        }
        self.is_recorded = true;
        Ok(())
    }
}

/// Rejects the log of another member than the one that the placeholder or the marker names.
pub(crate) fn check_identity(layout: &Layout, recorded: Option<Identity>, log: Identity) -> Result<()> {
    match recorded {
        Some(recorded) if recorded != log => fail!(
            "{} belongs to member {} of cluster {}, but the raft log in {} to member {} of cluster {}; check \
             --data-dir and --wal-dir",
            layout.member.display(),
            recorded.member,
            recorded.cluster,
            layout.wal.display(),
            log.member,
            log.cluster
        ),
        _ => Ok(()),
    }
}

/// Rejects files on which a node cannot start. A forced start would leave its cluster first, and no member would repair it then.
fn check_usable(layout: &Layout, open_store: &StoreOpener) -> Result<()> {
    let Some((store, log)) = layout.current_store()?.zip(Log::read(&layout.wal)?) else {
        return Ok(());
    };
    let applied = Store::open(&store, open_store)?.applied.index.0;
    let (first, last) = (log.contents().marker.index, last_index(log.contents()));
    // The node finishes the installation of a snapshot that its log has recorded.
    let snapshot = raft_engine::snapshot_install_dir(
        &layout.member.join(member_dir::SNAPSHOTS),
        first,
        log.contents().marker.term,
    );
    if applied > last || (applied < first.min(log.inspection.replayable_from) && !snapshot.is_dir()) {
        fail!(crate::Cause::Mismatch;
            "log and store do not match: the store is at index {applied}, but the log has the entries from {} to {last}. \
             Nothing was forced; continue from another member, or start without --force-new-cluster beside the others",
            first + 1
        );
    }
    Ok(())
}

/// Rejects a store whose wrong voters have allowed this member to acknowledge writes without the others.
pub(crate) fn check_voters(store: &Store) -> Result<()> {
    let right = store.configuration();
    let ids = |ids: &[u64]| list(ids.iter().copied().map(MemberId));
    match store.wrong_configuration() {
        Some(wrong) if can_fork(&wrong, &right) => fail!(
            "this member has counted the voters {} since its import from etcd, but the cluster has {}, so its data may \
             differ from that of the others; copy its data directory, remove the member from the cluster, and add it \
             again with an empty one. If all members report this, start the one with the wanted data with \
             --force-new-cluster",
            ids(&wrong.voters),
            ids(&right.voters)
        ),
        _ => Ok(()),
    }
}

/// Creates the store. The directory still belongs to etcd afterwards.
#[seeded_bug(DataDirBug::StoreNotDurable,
    disk.rename(..)? => std::fs::rename(&unfinished, layout.store()).at(&unfinished)?)]
fn import_store(disk: &Disk, layout: &Layout, open_store: &StoreOpener, import: &Import) -> Result<()> {
    let unfinished = layout.unfinished_store();
    disk.remove_tree(&unfinished)?;
    let restored = import.run(|| open_store(&unfinished).at(&unfinished));
    let restored = restored.map_err(|error| {
        // Frees the space that etcd may need. The next import removes the directory otherwise.
        let _ = disk.remove_tree(&unfinished);
        import::explain(layout, error)
    })?;
    if !unfinished.is_dir() {
        fail!(
            "this storage backend does not keep data on disk, so etcd's data cannot be imported; choose another one"
        );
    }
    remove_stores(disk, layout)?;
    disk.rename(&unfinished, &layout.store())?;
    info!(
        revision = restored.revision.0,
        compacted = restored.compacted.0,
        keys = restored.keys,
        kept = %layout.imported_database().display(),
        "imported etcd's data directory; its database is unchanged and no longer needed"
    );
    Ok(())
}

/// Writes the placeholder, which changes the owner. A database in its place is kept under another name.
#[seeded_bug(DataDirBug::NoPlaceholder, if has_database { return Ok(()) })]
pub(crate) fn mark(disk: &Disk, layout: &Layout, has_database: bool) -> Result<()> {
    if !has_database {
        return placeholder::create(disk, layout);
    }
    let imported = layout.imported_database();
    disk.remove_file(&imported)?;
    disk.link(&layout.database(), &imported)?;
    placeholder::replace(disk, layout, None)
}
