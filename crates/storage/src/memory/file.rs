//! Checkpoints of an in-memory store, so that members without a disk can send and install snapshots.

use super::Trees;
use crate::backend::{Error, Result};
use crate::rows;
use std::fs;
use std::io;
use std::path::Path;
use support::fs::{sync_dir, sync_parent};

const NAME: &str = "rows";

/// Writes `trees` durably to the new directory `dir`.
pub(super) fn write(dir: &Path, trees: &Trees) -> Result<()> {
    let failed = |e: io::Error| Error::Engine(format!("cannot write a copy to {}: {e}", dir.display()));
    fs::create_dir(dir).map_err(failed)?;
    let mut file = rows::Writer::create(&dir.join(NAME))?;
    rows::visit(trees, &mut |family, key, value| file.push(family, key, value))?;
    file.finish()?;
    sync_dir(dir).and_then(|()| sync_parent(dir)).map_err(failed)
}

/// Reads the result of [`write`]. An empty or missing directory is an empty store.
pub(super) fn read(dir: &Path) -> Result<Trees> {
    let open = |reason: String| Error::Open {
        path: dir.display().to_string(),
        reason,
    };
    let (file, mut trees) = (dir.join(NAME), Trees::default());
    if file.try_exists().map_err(|e| open(e.to_string()))? {
        rows::read(&file, &mut |family, key, value| {
            trees.tree_mut(family).insert(key, value);
            Ok(())
        })?;
        return Ok(trees);
    }
    match fs::read_dir(dir).map(|mut entries| entries.next().is_none()) {
        Ok(false) => Err(open("the directory contains foreign files".to_owned())),
        Err(e) if e.kind() != io::ErrorKind::NotFound => Err(open(e.to_string())),
        Ok(true) | Err(_) => Ok(trees),
    }
}
