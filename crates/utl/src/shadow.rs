//! A stand-in for a store, for commands that only read.
//!
//! Both engines write when they open a store, and an old format is converted. Tables never change, so links to them and
//! copies of the other files make a store that may be written to.

use std::path::Path;
use std::{fs, io};
use tempfile::TempDir;

/// Creates the stand-in among the temporary files of the system.
pub fn create(store: &Path) -> io::Result<TempDir> {
    let shadow = tempfile::tempdir()?;
    fs::set_permissions(&shadow, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;
    fill(&store.canonicalize()?, shadow.path())?;
    Ok(shadow)
}

/// Creates the stand-in in the empty directory `to`. `from` must be absolute.
pub fn fill(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (source, target) = (entry.path(), to.join(entry.file_name()));
        if entry.file_type()?.is_dir() {
            fs::create_dir(&target)?;
            fill(&source, &target)?;
        } else if source.extension().is_some_and(|extension| extension == "sst") || from.ends_with("tables") {
            std::os::unix::fs::symlink(source, target)?;
        } else {
            io::copy(&mut fs::File::open(source)?, &mut fs::File::create_new(target)?)?;
        }
    }
    Ok(())
}
