//! Memory that this process may use.

use procfs::ProcessCGroups;
use procfs::process::Process;
use std::path::{Path, PathBuf};

pub use net::socket_memory;

/// Smallest share that clients get, whatever the machine has.
const CLIENTS_MIN: usize = 64 << 20;

/// Returns the memory that clients may make a member hold: a quarter of what the process may use, divided among
/// `members` members in this process.
pub fn share_of_clients(members: usize) -> usize {
    (available() / 4 / members).max(CLIENTS_MIN)
}

/// Returns the machine's memory or the limit of the control group, whichever is less. Assumes 4 GiB if neither can be read.
pub fn available() -> usize {
    let machine = std::fs::read_to_string("/proc/meminfo").ok();
    let machine = machine.as_deref().and_then(total);
    let groups = Process::myself().and_then(|process| process.cgroups()).ok();
    let group = groups.and_then(|groups| group_limit(Path::new("/sys/fs/cgroup"), &groups));
    machine.into_iter().chain(group).min().unwrap_or(4 << 30)
}

/// Returns the resident memory without mapped files, which the kernel can drop.
pub fn anonymous_bytes() -> Option<usize> {
    let pages = Process::myself().ok()?.statm().ok()?;
    usize::try_from(pages.resident.saturating_sub(pages.shared) * procfs::page_size()).ok()
}

/// Returns the bytes of `MemTotal` in `/proc/meminfo`. procfs refuses the file if one of 16 other lines is missing.
fn total(text: &str) -> Option<usize> {
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    let kib: usize = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

/// Returns the lowest limit of the process's control group and those above it. Knows version 2 (`memory.max`, and
/// `memory.high`, above which the kernel throttles) and version 1 (`memory.limit_in_bytes`).
fn group_limit(root: &Path, groups: &ProcessCGroups) -> Option<usize> {
    let limits = groups.0.iter().filter_map(|group| {
        let (mut directory, files): (PathBuf, &[&str]) = match &group.controllers[..] {
            [] => (root.to_owned(), &["memory.max", "memory.high"]),
            [name] if name == "memory" => (root.join("memory"), &["memory.limit_in_bytes"]),
            _ => return None,
        };
        let read = |directory: &Path| -> Option<usize> {
            let texts = files
                .iter()
                .flat_map(|file| std::fs::read_to_string(directory.join(file)));
            texts.flat_map(|text| text.trim().parse()).min()
        };
        // In a container, the path may be that of the host, while only the root is visible.
        let mut lowest = read(&directory);
        for part in group.pathname.split('/').filter(|part| !part.is_empty()) {
            directory.push(part);
            lowest = lowest.into_iter().chain(read(&directory)).min();
        }
        lowest
    });
    limits.min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use procfs::FromRead;

    #[test]
    fn the_total_is_read_in_kibibytes() {
        assert_eq!(total("MemTotal:       16384 kB\nMemFree: 1 kB\n"), Some(16 << 20));
        assert_eq!(total("MemFree: 1 kB\n"), None);
    }

    #[test]
    fn the_lowest_limit_on_the_way_to_the_group_counts() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let file = root.path().join(path);
            std::fs::create_dir_all(file.parent().unwrap()).unwrap();
            std::fs::write(file, text).unwrap();
        };
        let limit =
            |text: &str| group_limit(root.path(), &ProcessCGroups::from_read(text.as_bytes()).unwrap());
        write("memory.max", "max\n");
        write("pod/memory.max", "1000000\n");
        write("pod/container/memory.max", "max\n");
        assert_eq!(limit("0::/pod/container\n"), Some(1_000_000));
        assert_eq!(limit("0::/\n"), None);
        write("pod/memory.high", "max\n");
        write("pod/container/memory.high", "900000\n");
        assert_eq!(limit("0::/pod/container\n"), Some(900_000));
        assert_eq!(limit("0::/pod\n"), Some(1_000_000));
        write("memory/docker/memory.limit_in_bytes", "500000\n");
        assert_eq!(limit("4:memory:/docker\n3:cpu:/docker\n"), Some(500_000));
    }
}
