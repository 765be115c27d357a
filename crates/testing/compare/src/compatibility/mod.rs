//! Checks that this version keeps the promises of earlier releases (docs/operate/upgrade.md).
//!
//! - [`surface`]: flags, YAML keys, commands, routes, metrics and the items of `proto/`.
//! - [`json`]: the output of the tools for scripts.
//! - [`data`]: data directories, snapshots and backups.
//! - [`files`]: authors, tokens, compaction records, exports and the folder of a production setup.
//! - [`meaning`]: the effect of the same settings, certificates and requests.
//! - [`rolling`]: clusters whose members run two versions.
//!
//! `releases/` has a directory for each release, with its data. Those from 0.6 on also have their interfaces. All checks use
//! only the programs of a [`Build`], so the same code records an old release and tests a new one.

mod archive;
mod build;
pub mod data;
pub mod files;
pub mod json;
pub mod meaning;
pub mod rolling;
pub mod surface;

pub use build::Build;

use std::path::{Path, PathBuf};
use std::time::Duration;

/// Timeout of every wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the directory of the recorded releases.
pub fn releases_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("releases")
}

/// Returns the files with this name in all recorded releases.
pub fn recorded(file: &str) -> Vec<PathBuf> {
    let releases = std::fs::read_dir(releases_dir()).expect("the directory of the releases");
    let files = releases.map(|release| release.expect("a directory entry").path().join(file));
    let mut files: Vec<PathBuf> = files.filter(|file| file.exists()).collect();
    files.sort();
    files
}
