//! Keeps a member from starting empty beside the data on a volume of its container.

use crate::config::Config;
use crate::settings::SettingsError;
use crate::value::member_names;
use rustix::fs::{Access, access};
use std::collections::{BTreeSet, VecDeque};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use support::member_dir;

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

/// What a member that has run keeps in its data directory. One that only waited for its cluster leaves other files.
const MEMBER_NAMES: [&str; 3] = [member_dir::WAL, member_dir::SNAP, member_dir::STORE];

/// Returns whether a directory certainly has a member's data.
pub(crate) fn has_member(dir: &Path) -> bool {
    MEMBER_NAMES
        .iter()
        .any(|name| member_dir::join(dir, name).exists())
}

/// Returns whether a directory has a member's data, or cannot be examined.
pub(crate) fn may_have_member(dir: &Path) -> bool {
    MEMBER_NAMES
        .iter()
        .any(|name| member_dir::join(dir, name).try_exists().unwrap_or(true))
}

fn content(dir: &Path) -> Content {
    match member_dir::path(dir).metadata() {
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
pub(crate) fn relocate(config: &mut Config) {
    let root = Path::new("/");
    let in_root = root.join(&config.data_dir);
    if config.data_dir.is_relative() && prefers_root(content(&config.data_dir), content(&in_root)) {
        let notice = format!(
            "using {}, the data directory of etcd's older images",
            in_root.display()
        );
        config.notices.push(notice);
        config.data_dir = in_root;
        config.wal_dir = config.wal_dir.take().map(|dir| root.join(dir));
    }
}

impl Config {
    /// Searches the volumes of an image for other data. Returns warnings, or fails if the member would start empty beside it.
    ///
    /// This is not part of loading the settings, because an image's script reads them before it chooses a directory.
    pub fn check_volumes(&self) -> Result<Vec<String>, SettingsError> {
        if !self.finds_data {
            return Ok(Vec::new());
        }
        if may_have_member(&self.data_dir) {
            let own = std::path::absolute(&self.data_dir).unwrap_or_default();
            let in_root = Path::new("/").join(&self.data_dir);
            let warning = format!(
                "ignoring a second data directory, {}; to use it, set it as the data directory",
                in_root.display()
            );
            return Ok(Vec::from_iter(
                (in_root != own && has_member(&in_root)).then_some(warning),
            ));
        }
        let mounts = std::fs::read("/proc/self/mounts").unwrap_or_default();
        let mut found = BTreeSet::new();
        for dir in mount_points(&String::from_utf8_lossy(&mounts)).chain(std::env::current_dir()) {
            search(dir, &mut found);
        }
        judge(self, found)
    }
}

/// Decides about an empty start beside these data directories. Several members can share a volume, so only the default
/// directory is in doubt, and those of the other listed members are expected.
fn judge(config: &Config, mut found: BTreeSet<PathBuf>) -> Result<Vec<String>, SettingsError> {
    let own = std::path::absolute(&config.data_dir).unwrap_or_default();
    let mut others = member_names(&config.initial_cluster);
    others.remove(&*config.name);
    let is_of_other = |dir: &Path| {
        others
            .iter()
            .any(|name| dir.ancestors().any(|dir| dir.ends_with(format!("{name}.etcd"))))
    };
    found.retain(|dir| !dir.starts_with(&own) && !is_of_other(dir));
    if found.is_empty() {
        return Ok(Vec::new());
    }
    let found = Vec::from_iter(found.iter().map(|dir| dir.display().to_string())).join(" and ");
    let own = own.display();
    if config.has_named_data_dir {
        return Ok(vec![format!(
            "starting empty in {own}, although there is a member's data in {found}; to use it, set it as the data directory"
        )]);
    }
    Err(SettingsError(format!(
        "the member would start empty in {own}, although there is a member's data in {found}; to use that data, set it as \
         the data directory with --data-dir, ETCD_DATA_DIR or data-dir in the configuration file; to start empty, set {own} \
         there instead"
    )))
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
        if has_member(&dir) {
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
        std::fs::create_dir_all(data.join("member/wal")).unwrap();
        std::fs::create_dir_all(volume.path().join("shop/member/profile")).unwrap();
        let mut found = BTreeSet::new();
        search(volume.path().into(), &mut found);
        assert_eq!(found, BTreeSet::from([data]));
    }

    /// Fault: a renamed member starts empty, or one that shares its volume or has set its data aside is stopped.
    #[test]
    fn only_unexplained_data_stops_a_member_with_the_default_directory() {
        let hidden = |flags: &[&str], found: &str| {
            let flags = flags.iter().map(|flag| (*flag).to_owned());
            let settings = crate::settings::Settings::from_args(flags, Default::default())
                .unwrap()
                .0;
            let config = Config::from_settings(&settings).unwrap();
            let found = BTreeSet::from([std::path::absolute(found).unwrap()]);
            judge(&config, found).is_err()
        };
        assert!(hidden(&["--name=a"], "default.etcd"));
        assert!(hidden(&["--name=a"], "/elsewhere/a.etcd"));
        assert!(!hidden(&["--name=a", "--data-dir=a.etcd"], "default.etcd"));
        assert!(!hidden(&["--name=a"], "a.etcd/set-aside-1"));
        let list = "--initial-cluster=a=http://localhost:2380,b=http://b:2380";
        assert!(!hidden(&["--name=a", list], "b.etcd"));
        assert!(hidden(&["--name=a", list], "c.etcd"));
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
