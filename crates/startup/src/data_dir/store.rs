//! The store of a stopped member.

use crate::data_dir::voters::configuration_of;
use crate::files::error::{At, REJOIN, fail};
use crate::files::{Disk, Error, Layout, Result};
use model::ClusterId;
use raft_engine::Configuration;
use state_machine::ConsistentIndex;
use state_machine::membership::Cluster;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{Backend, Batch};

/// Opens or creates the store in a directory.
pub type StoreOpener = Arc<dyn Fn(&Path) -> storage::Result<Arc<dyn Backend>> + Send + Sync>;

/// An open store. The engine locks it until this is dropped.
pub(crate) struct Store {
    pub(crate) path: PathBuf,
    pub(crate) keys: mvcc::Store,
    pub(crate) applied: ConsistentIndex,
    pub(crate) cluster: Cluster,
    pub(crate) backend: Arc<dyn Backend>,
    _writer: mvcc::Writer,
}

/// Returns the number of entries that a stopped member has only in its log, or `None` if that cannot be read.
pub fn entries_after_store(wal_dir: &Path, store: &dyn storage::Backend) -> Option<usize> {
    let applied = ConsistentIndex::load(&*store.snapshot().ok()?).ok()?.index.0;
    let log = wal::Wal::read(wal_dir).ok()??;
    Some(
        log.entries
            .iter()
            .filter(|entry| entry.index > applied && !entry.data.is_empty())
            .count(),
    )
}

impl Store {
    pub(crate) fn open(path: &Path, open: &StoreOpener) -> Result<Store> {
        // The engine would create an empty store.
        if !path.is_dir() {
            fail!(
                "member/store points to {}, which does not exist; make it a symbolic link to the store.N that holds the \
                 data, or rebuild this member from the others: {REJOIN}",
                path.display()
            );
        }
        let backend = match open(path) {
            Err(storage::Error::Locked { .. }) => return Err(Error::InUse(path.to_owned())),
            opened => opened.at(path)?,
        };
        let (keys, writer) = mvcc::Store::open(backend.clone(), mvcc::Options::default()).at(path)?;
        let view = keys.view();
        let rows = view.snapshot().as_ref();
        Ok(Store {
            applied: ConsistentIndex::load(rows).at(path)?,
            cluster: state_machine::load_cluster(rows, ClusterId(0)).at(path)?,
            path: path.to_owned(),
            keys,
            backend,
            _writer: writer,
        })
    }

    /// Returns Raft's configuration as the members define it.
    pub(crate) fn configuration(&self) -> Configuration {
        configuration_of(self.cluster.members())
    }

    /// Returns the stored configuration if it contradicts the members. Imports by versions without the placeholder took
    /// it from a row that etcd does not maintain.
    pub(crate) fn wrong_configuration(&self) -> Option<Configuration> {
        let stored = Configuration::decode(&self.applied.configuration)?;
        (!stored.is_joint() && stored != self.configuration()).then_some(stored)
    }

    /// Makes the store durable, with the configuration that its members define.
    pub(crate) fn repair_and_flush(&mut self) -> Result<()> {
        if self.wrong_configuration().is_some() {
            tracing::warn!(
                "the stored voters differ from the members, because of an import from etcd; correcting them"
            );
            self.applied.configuration = self.configuration().encode().into();
            let mut batch = Batch::new();
            self.applied.store(&mut batch, true);
            self.backend.write(batch).at(&self.path)?;
        }
        self.backend.flush().at(&self.path)
    }
}

/// Removes all finished stores. The current one goes last and with a rename, so that an older or partial store is never
/// taken for it.
pub(crate) fn remove_stores(disk: &Disk, layout: &Layout) -> Result<()> {
    let discarded = layout.discarded_store();
    disk.remove_tree(&discarded)?;
    let Some(current) = layout.current_store()? else {
        return Ok(());
    };
    let numbered = layout.numbered_stores()?;
    let link = layout.store();
    // A link to a directory elsewhere is the operator's work, and so is that directory.
    let is_ours = current == link || numbered.contains(&current);
    for store in numbered.iter().filter(|store| is_ours && **store != current) {
        disk.remove_tree(store)?;
    }
    disk.sync_dir(&layout.member)?;
    if link.is_symlink() || link.is_file() {
        disk.remove_file(&link)?;
        disk.sync_dir(&layout.member)?;
    }
    if is_ours {
        disk.rename(&current, &discarded)?;
        disk.remove_tree(&discarded)?;
    }
    Ok(())
}
