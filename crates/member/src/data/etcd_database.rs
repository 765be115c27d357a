//! Conversion between the store and etcd's database files, for snapshots to clients and to members that run etcd.

use futures::future::BoxFuture;
use node::{StoreOpener, WeakHandle};
use peer::rafthttp::snapshot_body::SnapshotMetadata;
use peer::rafthttp::{Databases, Export};
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

/// Returns the contents of a database file.
pub(crate) fn backup_source(source: &node::SnapshotSource) -> snapshot::Source<'_> {
    snapshot::Source {
        view: &source.view,
        applied: source.applied,
        configuration: &source.configuration,
        version: &source.version,
    }
}

/// Converts snapshots from and for members that run etcd.
pub(crate) struct Converter {
    open_store: StoreOpener,
    /// The node is created with its transport, and therefore later.
    node: Arc<OnceLock<WeakHandle>>,
}

impl Converter {
    /// Creates a converter. It can export after the node was set.
    pub(crate) fn new(open_store: StoreOpener, node: Arc<OnceLock<WeakHandle>>) -> Converter {
        Converter { open_store, node }
    }
}

impl Databases for Converter {
    fn import(
        &self,
        database: &Path,
        dir: &Path,
        configuration: &[u8],
        v2_store: &[u8],
    ) -> io::Result<(u64, u64)> {
        startup::data_dir::import_received_snapshot(database, configuration, v2_store, || {
            (self.open_store)(dir)
        })
        .map_err(io::Error::other)
    }

    fn export(&self) -> BoxFuture<'static, io::Result<Export>> {
        let node = self.node.get().and_then(WeakHandle::upgrade);
        Box::pin(async move {
            let node = node.ok_or_else(|| io::Error::other("the node is not running"))?;
            let source = node
                .maintenance()
                .snapshot(&node.root())
                .await
                .map_err(io::Error::other)?;
            let layout = tokio::task::spawn_blocking(move || {
                let layout = snapshot::compute_layout(&backup_source(&source));
                layout.map(|layout| (source, layout)).map_err(io::Error::other)
            });
            let (source, layout) = layout.await.map_err(io::Error::other)??;
            Ok(Export {
                metadata: SnapshotMetadata {
                    index: source.applied.0.0,
                    term: source.applied.1.0,
                    configuration: source.configuration.clone(),
                },
                members: source.members.clone(),
                removed: source.removed.clone(),
                version: source.version.clone(),
                bytes: layout.bytes(),
                write: Box::new(move |mut out| {
                    snapshot::write(&backup_source(&source), layout, &mut out).map_err(io::Error::other)
                }),
            })
        })
    }
}
