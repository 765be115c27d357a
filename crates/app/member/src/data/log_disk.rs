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
const KEPT_SEGMENTS: u16 = 5;

/// Lets a node keep segments for file copies, and retain older ones for followers that return.
pub(crate) fn keep_extra_segments(config: &Config, node: &node::Handle) {
    if !is_nearly_full(config) {
        node.raft().keep_segments(KEPT_SEGMENTS);
    }
    let (log_dir, data_dir) = (config.log_dir(), config.data_dir.clone());
    node.retain_log(move || measure(&log_dir, &data_dir));
}

/// Removes the retained segments if the disk has filled up while the member was stopped. A start needs some space.
pub(crate) fn make_room(config: &Config) {
    if is_nearly_full(config) {
        // The start itself reports a log that is missing, locked or not writable.
        let _ = wal::Wal::remove_retained(&config.log_dir());
    }
}

fn is_nearly_full(config: &Config) -> bool {
    measure(&config.log_dir(), &config.data_dir).free_bytes < DiskSpace::FREE_BYTES_MIN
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
