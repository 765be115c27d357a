//! Readings of the operating system.

use std::io;
use std::path::Path;
use std::time::SystemTime;

/// Returns the time of day in milliseconds since 1970.
#[expect(
    clippy::disallowed_methods,
    reason = "an edge: the time of day is for people who compare events"
)]
pub fn time_ms() -> i64 {
    let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    time.unwrap_or_default().as_millis() as i64
}

/// Returns the space that the member can still use on a disk, and its size.
pub fn disk(directory: &Path) -> io::Result<(i64, i64)> {
    let disk = rustix::fs::statvfs(directory)?;
    let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize) as i64;
    // Some blocks are reserved for root, and neither free nor used for others.
    let used = disk.f_blocks.saturating_sub(disk.f_bfree);
    Ok((bytes(disk.f_bavail), bytes(used + disk.f_bavail)))
}

/// Returns the physical memory of the process.
pub(crate) fn resident_bytes() -> Option<i64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: i64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_knows_its_memory_and_disk() {
        assert!(resident_bytes().is_some_and(|bytes| bytes > 1 << 20));
        assert!(disk(Path::new("/")).is_ok_and(|(free, total)| free <= total && total > 0));
    }
}
