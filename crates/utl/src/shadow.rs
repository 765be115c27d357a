//! A stand-in for a store, for commands that only read.
//!
//! Engines write when they open a store, and an old format is converted. Links to the files that never change and
//! copies of the other files make a store that may be written to.

use crate::engine::Engine;
use std::path::Path;
use std::{fs, io};
use tempfile::TempDir;

/// Creates the stand-in among the temporary files of the system.
pub(crate) fn create(store: &Path, engine: Engine) -> io::Result<TempDir> {
    let shadow = tempfile::tempdir()?;
    fs::set_permissions(&shadow, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
    fill(&store.canonicalize()?, shadow.path(), engine)?;
    Ok(shadow)
}

/// Creates the stand-in in the empty directory `to`. `from` must be absolute.
pub(crate) fn fill(from: &Path, to: &Path, engine: Engine) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        if entry.file_type()?.is_dir() {
            fs::create_dir(&target)?;
            fill(&source, &target, engine)?;
        } else if engine.is_immutable(&source) {
            std::os::unix::fs::symlink(source, target)?;
        } else {
            io::copy(&mut fs::File::open(source)?, &mut fs::File::create_new(target)?)?;
        }
    }
    Ok(())
}
