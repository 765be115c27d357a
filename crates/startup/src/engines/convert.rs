//! Changes the storage engine of a stopped member. Its log and all other files stay as they are.
//!
//! The new store is filled as `store.unfinished`, opened again and compared with the old one. It then becomes
//! `store.N+1`, and one rename of the link `store` activates it. So a crash leaves one of the two in use, complete. The
//! next conversion or start removes the other.

use super::{EngineBug, Loader};
use crate::data_dir::log::{Log, last_index};
use crate::data_dir::open::State;
use crate::data_dir::store::Store;
use crate::data_dir::take_over::check_identity;
use crate::data_dir::{DataDir, Disk, Result, StoreOpener};
use crate::files::error::{At, fail};
use crate::files::layout::Layout;
use snapshot::Steps;
use std::path::{Path, PathBuf};
use storage::{ColumnFamily, rows};
use support::member_dir;
use support::seeded_bugs::seeded_bug;

/// Space that an engine needs for each row, besides key and value.
const ROW_OVERHEAD_BYTES: u64 = 16;
/// Most space for an engine's journals and compactions while it is filled.
const WORKING_BYTES_MAX: u64 = 512 << 20;
/// Space for an empty store.
const EMPTY_BYTES: u64 = 2 << 20;

/// A store after its conversion.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Converted {
    /// Newest revision.
    pub revision: i64,
    /// Hash of the keys and their history, before and after.
    pub hash: u32,
    /// Size of all rows.
    pub bytes: u64,
    /// Entries of the log that the store does not have yet. The next start applies those that are committed.
    pub unapplied_entries: u64,
}

impl DataDir {
    /// Converts the store to the engine with the [name](storage::Backend::name) `engine`, whose stores `open_new` opens.
    /// Returns `None` if the store has that engine already.
    ///
    /// After a failure or a crash, no data is lost, and this can be repeated.
    pub fn convert(self, engine: &str, open_new: &StoreOpener, progress: Steps) -> Result<Option<Converted>> {
        let (disk, layout) = (&self.disk, &self.layout);
        let member = layout.member.display();
        let recorded = match self.state {
            State::Quorate(recorded) => recorded,
            State::Unmarked { store, .. } => {
                // Its lock would fail the opening below.
                drop(store);
                None
            }
            State::Etcd(_) => fail!(
                "{member} belongs to etcd and needs no conversion: start quorate on it with --storage-backend={engine}"
            ),
        };
        let data_dir = layout.member.parent().unwrap_or(Path::new(""));
        let repair = crate::repair::Record::load(data_dir).at(&layout.repair())?;
        if repair.is_some_and(|repair| repair.is_pending()) || layout.restoring().exists() {
            fail!("a repair or a restore of {member} is not complete; {START_FIRST}");
        }
        let Some((current, log)) = layout.current_store()?.zip(Log::read(&layout.wal)?) else {
            fail!("{member} has no store, or no raft log; check --data-dir and --wal-dir");
        };
        check_identity(layout, recorded, log.identity)?;
        let usable = log.contents().marker.index..=last_index(log.contents());
        let (_log, old) = (log.into_lock(), Store::open(&current, &self.open_store)?);
        // The member has received a snapshot in the files of its old engine, and installs it at its next start.
        if !usable.contains(&old.applied.index.0) {
            fail!("the store in {member} does not match the raft log; check --wal-dir, or {START_FIRST}");
        }
        let stores = layout.numbered_stores()?;
        if current != layout.store() && !stores.contains(&current) {
            fail!(
                "{member}/store points to {}; move that store to {member}/store",
                current.display()
            );
        }
        // An earlier conversion may have died before it has synced the link.
        disk.sync_dir(&layout.member)?;
        let unfinished = layout.unfinished_store();
        for leftover in stores
            .iter()
            .chain([&unfinished])
            .filter(|store| **store != current)
        {
            disk.remove_tree(leftover)?;
        }
        if old.backend.name() == Some(engine) {
            return Ok(None);
        }

        let mut converted = copy(disk, layout, &old, open_new, progress).inspect_err(|_| {
            // Frees the space, because the likely cause is a full disk. The next attempt removes it otherwise.
            let _ = disk.remove_tree(&unfinished);
        })?;
        converted.unapplied_entries = usable.end() - old.applied.index.0;
        drop(old);
        activate(disk, layout, current)?;
        Ok(Some(converted))
    }
}

const START_FIRST: &str =
    "start the member with its present engine, wait until it is ready, and stop it again";

/// Size and checksum of a sequence of rows.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
struct Summary {
    rows: u64,
    bytes: u64,
    crc: u32,
}

impl Summary {
    fn add(&mut self, family: ColumnFamily, key: &[u8], value: &[u8]) {
        let lengths = [family as u64, key.len() as u64, value.len() as u64].map(u64::to_le_bytes);
        self.crc = [lengths.as_flattened(), key, value]
            .into_iter()
            .fold(self.crc, crc32c::crc32c_append);
        self.rows += 1;
        self.bytes += (key.len() + value.len()) as u64;
    }

    /// Returns the space for a store with these rows. It is unknown how well the engine compresses them.
    fn space(&self) -> u64 {
        let stored = self.bytes + self.rows * ROW_OVERHEAD_BYTES;
        stored + stored.min(WORKING_BYTES_MAX) + EMPTY_BYTES
    }
}

/// Fills `store.unfinished` durably with the rows of `old`, and verifies it.
#[seeded_bug(EngineBug::ConvertedNotFlushed, new.flush().at(path)? => ())]
fn copy(
    disk: &Disk,
    layout: &Layout,
    old: &Store,
    open_new: &StoreOpener,
    progress: Steps,
) -> Result<Converted> {
    let path = &layout.unfinished_store();
    let (measuring, mut expected) = (progress("measuring"), Summary::default());
    let snapshot = old.backend.snapshot().at(&old.path)?;
    let needed = mvcc::NeededRows::find(&*snapshot).at(&old.path)?;
    let measured = needed.visit(&mut |family, key, value| {
        expected.add(family, key, value);
        Ok(())
    });
    measured.at(&old.path)?;
    drop(measuring);
    let space = rustix::fs::statvfs(&layout.member).at(&layout.member)?;
    let free = space.f_bavail.saturating_mul(space.f_frsize);
    if free < expected.space() {
        fail!(
            "the conversion needs {} MB of free space in {}, but {} MB are free; the store is unchanged",
            expected.space().div_ceil(1_000_000),
            layout.member.display(),
            free / 1_000_000
        );
    }

    disk.create_dir(path)?;
    let new = open_new(path).at(path)?;
    let (copying, mut loader, mut bytes) = (progress("copying"), Loader::new(&*new), 0);
    let copied = needed.visit(&mut |family, key, value| {
        bytes += (key.len() + value.len()) as u64;
        copying(bytes, expected.bytes);
        loader.push(family, key, value)
    });
    copied.at(path)?;
    loader.write().at(path)?;
    new.flush().at(path)?;
    drop((copying, new));

    // Reads the files back, because they are about to become the only copy on this member.
    let new = Store::open(path, open_new)?;
    let (comparing, mut found) = (progress("comparing"), Summary::default());
    let compared = rows::visit(&*new.backend.snapshot().at(path)?, &mut |family, key, value| {
        found.add(family, key, value);
        comparing(found.bytes, expected.bytes);
        Ok(())
    });
    compared.at(path)?;
    drop(comparing);
    let _hashing = progress("hashing");
    let view = old.keys.view();
    let hash = view.hash_kv().at(&old.path)?.hash;
    if found != expected || new.keys.view().hash_kv().at(path)?.hash != hash {
        fail!("the new store differs from the old one, which stays in use; check the disk and the memory");
    }
    Ok(Converted {
        revision: mvcc::Read::revision(&*view).0,
        hash,
        bytes: expected.bytes,
        unapplied_entries: 0,
    })
}

/// Makes `store.unfinished` the current store, and removes `old`, which is the only other one.
#[seeded_bug(EngineBug::ConvertedNameNotSynced,
    disk.rename(&layout.unfinished_store(), &new)? => disk.rename_unsynced(&layout.unfinished_store(), &new)?)]
#[seeded_bug(EngineBug::OldStoreRemovedEarly,
    disk.rename(&link, &layout.store())? => disk.rename_unsynced(&link, &layout.store())?)]
fn activate(disk: &Disk, layout: &Layout, mut old: PathBuf) -> Result<()> {
    let number = old
        .file_name()
        .and_then(|name| member_dir::store_number(name.to_str()?));
    // A restore leaves a directory instead of the link. Without either, the store with the highest number counts.
    if number.is_none() {
        old = layout.member.join(member_dir::numbered_store(1));
        disk.rename(&layout.store(), &old)?;
    }
    let next = member_dir::numbered_store(number.unwrap_or(1).wrapping_add(1));
    let new = layout.member.join(&next);
    disk.rename(&layout.unfinished_store(), &new)?;
    let link = layout.member.join(member_dir::NEW_STORE_LINK);
    disk.remove_file(&link)?;
    disk.create_pointer(&next, &link)?;
    disk.rename(&link, &layout.store())?;
    disk.remove_tree(&old)
}
