//! Makes the store of a replay that of a new cluster's member, so that its data is not loaded a second time.
//!
//! The result must equal the restore of a snapshot file of the same state: the members of one cluster can take either way.

use crate::restore::MemberStoreBug;
use model::{KeyRange, Revision};
use mvcc::{Read, Store};
use snapshot::{Error, Restored, Result};
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily};
use support::seeded_bugs::seeded_bug;

/// Prefixes of the rows of `meta` that outlive their cluster.
const KEPT_META: [&[u8]; 4] = [
    mvcc::META_PREFIX,
    state_machine::Alarms::PREFIX,
    state_machine::membership::rows::VERSION,
    state_machine::membership::rows::DOWNGRADE,
];

/// Replaces the members and the position in their log by `rows`, durably. `bump` is as in [`snapshot::BboltReader::restore`].
#[seeded_bug(MemberStoreBug::OldClusterRemains, [ColumnFamily::Members, ColumnFamily::Meta] => [ColumnFamily::Members; 2])]
#[seeded_bug(MemberStoreBug::RevisionNotBumped, bump > 0 => false)]
#[seeded_bug(MemberStoreBug::RowsNotDurable, backend.flush()? => ())]
pub(crate) fn replace_cluster(backend: Arc<dyn Backend>, bump: u64, rows: Batch) -> Result<Restored> {
    let (store, mut writer) = Store::open(backend.clone(), mvcc::Options::default())?;
    if bump > 0 {
        let bumped = writer.revision().0.checked_add_unsigned(bump).map(Revision);
        let bumped = bumped.ok_or_else(|| Error::Corrupt("revision bump is too large".into()))?;
        writer.import_position(bumped, bumped)?;
    } else {
        writer.note_fork();
    }
    let snapshot = backend.snapshot()?;
    for family in [ColumnFamily::Members, ColumnFamily::Meta] {
        let mut old = snapshot.scan(family, (Bound::Unbounded, Bound::Unbounded))?;
        while let Some((key, _)) = old.next()? {
            if family == ColumnFamily::Members || !KEPT_META.iter().any(|kept| key.starts_with(kept)) {
                writer.batch().delete(family, key.to_vec());
            }
        }
    }
    writer.commit()?;
    backend.write(rows)?;
    backend.flush()?;
    let view = store.view();
    Ok(Restored {
        revision: view.revision(),
        compacted: view.compacted(),
        keys: view.count(&KeyRange::all(), 0)?,
    })
}

/// Moves a closed store to `to`, which must be missing or empty. On another file system, that gets a durable copy.
pub(crate) fn move_store(from: &Path, to: &Path) -> io::Result<()> {
    match fs::rename(from, to) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => copy_tree(from, to),
        renamed => renamed,
    }
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    if from.is_dir() {
        fs::create_dir_all(to)?;
        for entry in fs::read_dir(from)? {
            let entry = entry?;
            copy_tree(&entry.path(), &to.join(entry.file_name()))?;
        }
    } else {
        fs::copy(from, to)?;
    }
    File::open(to)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_has_nested_files_and_empty_directories() {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        fs::create_dir_all(from.join("tables/empty")).unwrap();
        fs::write(from.join("tables/1"), "rows").unwrap();
        fs::create_dir(&to).unwrap();
        copy_tree(&from, &to).unwrap();
        assert_eq!(fs::read(to.join("tables/1")).unwrap(), b"rows");
        assert!(to.join("tables/empty").is_dir());
    }
}
