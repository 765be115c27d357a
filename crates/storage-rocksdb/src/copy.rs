//! A checkpoint without hard links.
//!
//! RocksDB copies the tables by itself only after EXDEV or ENOTSUP. Most file systems without links report EPERM, and so does
//! Linux for the files of another user.

use crate::db::Db;
use rocksdb::Env;
use rocksdb::backup::{BackupEngine, BackupEngineOptions, RestoreOptions};
use std::path::{Path, PathBuf};
use std::{fs, io};
use storage::{Error, Result};

/// Copies the flushed state to `dir`, through a backup beside it. That briefly takes twice the size of the store.
pub(crate) fn checkpoint(db: &Db, dir: &Path) -> Result<()> {
    let failed =
        |error: io::Error| Error::Engine(format!("cannot write a copy to {}: {error}", dir.display()));
    let mut scratch = dir.as_os_str().to_owned();
    scratch.push(".copy");
    let scratch = PathBuf::from(scratch);
    if scratch.exists() {
        fs::remove_dir_all(&scratch).map_err(failed)?;
    }
    fs::create_dir(&scratch).map_err(failed)?;
    let restored = scratch.join("restored");
    let copy = || {
        let mut engine =
            BackupEngine::open(&BackupEngineOptions::new(scratch.join("backup"))?, &Env::new()?)?;
        engine.create_new_backup(db.rocks())?;
        engine.restore_from_latest_backup(&restored, &restored, &RestoreOptions::default())
    };
    let copied = copy()
        .map_err(|error| db.error(error))
        .and_then(|()| fs::rename(&restored, dir).map_err(failed));
    copied.and(fs::remove_dir_all(&scratch).map_err(failed))
}
