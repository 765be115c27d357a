//! Measures the disk of the log, so that a member keeps extra segments only while there is room for them.
//!
//! Operators copy running members even though they shouldn't, so the files are kept in a state that usually survives it. A
//! member keeps five log segments, unless it had less than 1 GiB free at startup. That lets clients write about 60 MB
//! between copying the store and copying the log.

use config::Config;
use node::DiskSpace;
use rustix::fs::statvfs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Segments to keep for file copies: as many as etcd keeps.
pub(crate) const KEPT_SEGMENTS: u16 = 5;

/// Returns a function that measures the disk of the log.
pub(crate) fn space(config: &Config) -> impl Fn() -> DiskSpace + use<> {
    let (log_dir, data_dir) = (config.log_dir(), config.data_dir.clone());
    move || measure(&log_dir, &data_dir)
}

/// Removes the retained segments if the disk has filled up while the member was stopped. A start needs some space.
pub(crate) fn make_room(config: &Config) {
    if measure(&config.log_dir(), &config.data_dir).is_nearly_full() {
        // The start itself reports a log that is missing, locked or not writable.
        let _ = wal::Wal::remove_retained(&config.log_dir());
    }
}

fn measure(log_dir: &Path, data_dir: &Path) -> DiskSpace {
    let Ok(disk) = statvfs(log_dir) else {
        return DiskSpace::default();
    };
    let device = |dir: &Path| dir.metadata().map(|metadata| metadata.dev()).ok();
    DiskSpace {
        free_bytes: disk.f_bavail.saturating_mul(disk.f_frsize),
        used_bytes: disk
            .f_blocks
            .saturating_sub(disk.f_bfree)
            .saturating_mul(disk.f_frsize),
        has_store: device(log_dir) == device(data_dir),
    }
}
