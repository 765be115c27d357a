//! Keeps a member from silently starting empty beside the data on a volume of its container.

use config::Config;
use rustix::fs::{Access, access};
use std::collections::{BTreeSet, VecDeque};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use tracing::{info, warn};

/// Entries that are searched on one volume, nearest first.
const SEARCHED_MAX: usize = 4096;
/// Entries that are read from one directory, so that a large volume does not delay the start.
const ENTRIES_MAX: usize = 64;

/// What a candidate for the data directory contains.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Content {
    Missing,
    /// Nothing, and this user may write to it: a new volume.
    Empty,
    /// The files of a member, or something that cannot be examined.
    Member,
    Other,
}

fn content(dir: &Path) -> Content {
    match dir.join("member").metadata() {
        Ok(_) => return Content::Member,
        Err(error) if ![ErrorKind::NotFound, ErrorKind::NotADirectory].contains(&error.kind()) => {
            return Content::Member;
        }
        Err(_) if !dir.exists() => return Content::Missing,
        Err(_) => {}
    }
    if access(dir, Access::WRITE_OK).is_ok()
        && dir.is_dir()
        && entries(dir).all(|path| path.ends_with("lost+found"))
    {
        return Content::Empty;
    }
    Content::Other
}

fn entries(dir: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = dir.read_dir().into_iter().flatten().flatten();
    entries.take(ENTRIES_MAX).map(|entry| entry.path())
}

fn prefers_root(in_working_dir: Content, in_root: Content) -> bool {
    match in_root {
        Content::Member => in_working_dir != Content::Member,
        Content::Empty => in_working_dir == Content::Missing,
        Content::Missing | Content::Other => false,
    }
}

/// Resolves a relative data directory against `/` if its volume is there. That was the working directory of etcd's images up to
/// 3.5.6, so many Compose files mount `/default.etcd`.
pub(super) fn relocate(config: &mut Config) {
    let root = Path::new("/");
    let in_root = root.join(&config.data_dir);
    if prefers_root(content(&config.data_dir), content(&in_root)) {
        info!("data-dir" = %in_root.display(), "using the data directory of etcd's older images");
        config.data_dir = in_root;
        config.wal_dir = config.wal_dir.take().map(|dir| root.join(dir));
    }
}

/// Only warns, because several members can share a volume.
pub(super) fn warn_of_other_data(config: &Config) {
    let own = std::path::absolute(&config.data_dir).unwrap_or_default();
    if content(&own) == Content::Member {
        let in_root = Path::new("/").join(&config.data_dir);
        if in_root != own && content(&in_root) == Content::Member {
            warn!(
                "data-dir" = %own.display(),
                found = %in_root.display(),
                "ignoring a second data directory; to use it, set it as the data directory"
            );
        }
        return;
    }
    let mounts = std::fs::read("/proc/self/mounts").unwrap_or_default();
    let mut found = BTreeSet::new();
    for dir in mount_points(&String::from_utf8_lossy(&mounts)).chain(std::env::current_dir()) {
        search(dir, &mut found);
    }
    for dir in found {
        warn!(
            "data-dir" = %own.display(),
            found = %dir.display(),
            "starting empty, although another directory has a member's data; to use it, set it as the data directory"
        );
    }
}

/// Returns the mount points that can be volumes.
fn mount_points(table: &str) -> impl Iterator<Item = PathBuf> {
    let points = table.lines().filter_map(|line| line.split(' ').nth(1));
    points
        .map(|point| PathBuf::from(point.replace(r"\040", " ")))
        .filter(|dir| dir.parent().is_some() && !is_system(dir))
}

fn search(top: PathBuf, found: &mut BTreeSet<PathBuf>) {
    let mut pending = VecDeque::from([top]);
    for searched in 0..SEARCHED_MAX {
        let Some(dir) = pending.pop_front() else { return };
        if dir.join("member").is_dir() {
            found.insert(dir);
        } else if searched + pending.len() < SEARCHED_MAX {
            pending.extend(entries(&dir).filter(|entry| !entry.is_symlink() && !is_system(entry)));
        }
    }
}

fn is_system(dir: &Path) -> bool {
    ["/proc", "/sys", "/dev"].iter().any(|top| dir.starts_with(top))
}

#[cfg(test)]
mod tests {
    use super::Content::*;
    use super::*;

    /// Starts a member twice from each state of the working directory and the root, and returns what goes wrong.
    fn violation(prefers_root: fn(Content, Content) -> bool) -> Option<&'static str> {
        const ALL: [Content; 4] = [Missing, Empty, Member, Other];
        let choose = |dirs: [Content; 2]| usize::from(prefers_root(dirs[0], dirs[1]));
        ALL.iter()
            .flat_map(|own| ALL.map(|root| [*own, root]))
            .find_map(|before| {
                let chosen = choose(before);
                let mut after = before;
                after[chosen] = Member;
                let faults = [
                    (
                        before.contains(&Member) && before[chosen] != Member,
                        "starts empty",
                    ),
                    (before[0] == Member && chosen != 0, "leaves the data of 0.3"),
                    (
                        before.contains(&Empty) && before[chosen] == Missing,
                        "misses the volume",
                    ),
                    (choose(after) != chosen, "moves at a restart"),
                ];
                faults.iter().find(|fault| fault.0).map(|fault| fault.1)
            })
    }

    #[test]
    fn a_member_keeps_its_data_and_its_volume() {
        assert_eq!(violation(prefers_root), None);
    }

    /// Fault: a member starts empty elsewhere, because its volume returns an error.
    #[test]
    fn an_error_does_not_prove_that_a_volume_has_no_data() {
        let volume = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("member", volume.path().join("member")).unwrap();
        assert_eq!(content(volume.path()), Member);
    }

    #[test]
    fn data_is_found_deep_in_a_volume() {
        let volume = tempfile::tempdir().unwrap();
        let data = volume.path().join("srv/etcd/node1/data");
        std::fs::create_dir_all(data.join("member")).unwrap();
        let mut found = BTreeSet::new();
        search(volume.path().into(), &mut found);
        assert_eq!(found, BTreeSet::from([data]));
    }

    #[test]
    fn seeded_bugs_are_found() {
        assert_eq!(
            violation(|own, root| own == Missing && prefers_root(own, root)),
            Some("starts empty")
        );
        assert_eq!(
            violation(|own, root| root == Member || prefers_root(own, root)),
            Some("leaves the data of 0.3")
        );
        assert_eq!(
            violation(|own, root| root == Member && prefers_root(own, root)),
            Some("misses the volume")
        );
    }
}
