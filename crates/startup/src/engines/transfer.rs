//! Snapshots for members with another storage engine: a directory with one file of rows.

use super::{EngineBug, Loader};
use crate::data_dir::StoreOpener;
use std::path::Path;
use std::{fs, io};
use storage::{Backend, ColumnFamily, Error, Pace, Result, rows};
use support::fs::sync_dir;
use support::seeded_bugs::seeded_bug;

const ROWS: &str = "snapshot.rows";
/// The store that receives the rows, and its checkpoint.
const LOADING: &str = "snapshot.loading";
const LOADED: &str = "snapshot.loaded";

/// Writes the rows of `store` to the new directory `dir`. The engine compares its checksums as it reads them.
#[seeded_bug(EngineBug::MembersNotExported,
    file.push(..) => if family == ColumnFamily::Members { Ok(()) } else { _ })]
pub fn export(store: &dyn Backend, dir: &Path, pace: Pace<'_>) -> mvcc::Result<()> {
    fs::create_dir(dir).map_err(at(dir))?;
    let mut file = rows::Writer::create(&dir.join(ROWS))?;
    let snapshot = store.snapshot()?;
    mvcc::NeededRows::find(&*snapshot)?.visit(&mut |family, key, value| {
        keep_pace(pace, key, value)?;
        file.push(family, key, value)
    })?;
    Ok(file.finish()?)
}

/// Replaces the result of [`export`] in `dir` by a durable checkpoint of this member's engine. Does nothing to other
/// contents. After an error or a crash, `dir` must be discarded.
pub fn import(dir: &Path, open_store: &StoreOpener, pace: Pace<'_>) -> Result<()> {
    let [file, loading, loaded] = [ROWS, LOADING, LOADED].map(|name| dir.join(name));
    if !file.try_exists().map_err(at(dir))? {
        return Ok(());
    }
    fs::create_dir(&loading).map_err(at(&loading))?;
    let store = open_store(&loading)?;
    let mut loader = Loader::new(&*store);
    rows::read(&file, &mut |family, key, value| {
        keep_pace(pace, key, value)?;
        loader.push(family, key, value)
    })?;
    loader.write()?;
    fs::remove_file(&file).map_err(at(&file))?;
    // A flush would not do: the in-memory engine writes files only for a checkpoint.
    store.checkpoint(&loaded)?;
    drop(store);
    move_up(dir, &loaded, &loading).map_err(at(dir))
}

fn move_up(dir: &Path, loaded: &Path, loading: &Path) -> io::Result<()> {
    fs::remove_dir_all(loading)?;
    for entry in fs::read_dir(loaded)?.collect::<io::Result<Vec<_>>>()? {
        fs::rename(entry.path(), dir.join(entry.file_name()))?;
    }
    fs::remove_dir(loaded)?;
    sync_dir(dir)
}

/// Returns the [name](Backend::name) of an engine, for a member whose own store cannot be opened. Creates and removes the
/// directory `scratch`.
pub fn name_of(open_store: &StoreOpener, scratch: &Path) -> Result<Option<&'static str>> {
    fs::create_dir(scratch).map_err(at(scratch))?;
    let name = open_store(scratch).map(|store| store.name());
    fs::remove_dir_all(scratch).map_err(at(scratch))?;
    name
}

fn keep_pace(pace: Pace<'_>, key: &[u8], value: &[u8]) -> Result<()> {
    match pace.after((key.len() + value.len()) as u64) {
        true => Ok(()),
        false => Err(Error::Engine("the member is stopping".to_owned())),
    }
}

fn at(path: &Path) -> impl Fn(io::Error) -> Error {
    move |error| Error::Engine(format!("{}: {error}", path.display()))
}
