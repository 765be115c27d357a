//! The memory of socket buffers that counts toward the limit of this process.

use std::path::Path;

/// Returns the bytes that the control group of this process is charged for sockets. They are not part of the resident
/// size. Returns 0 with version 1 of control groups, whose limit does not include them.
pub fn socket_memory() -> usize {
    let groups = std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    read(Path::new("/sys/fs/cgroup"), &groups).unwrap_or(0)
}

fn read(root: &Path, groups: &str) -> Option<usize> {
    let group = groups.lines().find_map(|line| line.strip_prefix("0::/"))?;
    // In a container, the path may be that of the host, while only the root is visible.
    let mut directories = Path::new(group).ancestors().map(|group| root.join(group));
    let stat =
        directories.find_map(|directory| std::fs::read_to_string(directory.join("memory.stat")).ok())?;
    stat.lines()
        .find_map(|line| line.strip_prefix("sock "))?
        .parse()
        .ok()
}

#[cfg(test)]
#[test]
fn the_nearest_group_with_statistics_counts() {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir(root.path().join("pod")).unwrap();
    std::fs::write(root.path().join("memory.stat"), "sock 9\n").unwrap();
    std::fs::write(
        root.path().join("pod/memory.stat"),
        "sock_throttled 1\nsock 4096\n",
    )
    .unwrap();
    assert_eq!(read(root.path(), "0::/pod\n"), Some(4096));
    assert_eq!(read(root.path(), "0::/of/the/host\n"), Some(9));
    assert_eq!(read(root.path(), "4:memory:/pod\n"), None);
}
