//! Sets the data of a member aside, and puts other data in its place.
//!
//! ```text
//! DATA/restore.unfinished/member     the new data, if there is any
//! DATA/restore.unfinished/wal        its log, if the member has a separate `wal-dir`
//! DATA/restore.unfinished/journal    the step in progress; no member starts while this file exists
//! DATA/set-aside-N/member            the previous data
//! WAL/set-aside-N                    its log, in a separate `wal-dir`
//! ```
//!
//! Neither `DATA` nor `WAL` is ever renamed, because both can be mount points. Each step can be repeated.

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use support::fs::{sync_dir, sync_parent};
use support::member_dir;
use support::seeded_bugs::seeded_bug;

const ASIDE_PREFIX: &str = "set-aside-";
/// Takes the place of `set-aside-N` for data that is not kept.
const DISCARDED: &str = "restore.discarded";
/// The journal's second step. In the first, it has the name that the old data moves to.
const INSTALL: &str = "install";

support::seeded_bugs::declare! {
    /// Bugs that the model of this module must find.
    pub(crate) enum SwapBug {
        /// The journal does not record that the old data has moved, so a second run moves the new data too.
        StepNotRecorded,
        /// A separate log stays in place.
        LogStays,
        /// The name of earlier data is used again.
        NameReused,
        /// After a rename has failed, the log stays where it was moved.
        LogNotMovedBack,
    }
}

/// What happens to the present data.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Old {
    Keep,
    Discard,
}

/// The location of a member's data.
#[derive(Clone, Debug)]
pub(super) struct Dirs {
    pub(crate) data: PathBuf,
    pub(crate) wal: PathBuf,
}

impl std::fmt::Display for Dirs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.data.display())?;
        self.separate_wal()
            .map_or(Ok(()), |wal| write!(f, " (log: {})", wal.display()))
    }
}

/// Returns N of the name `set-aside-N`.
pub(crate) fn aside_number(name: &str) -> Option<u32> {
    name.strip_prefix(ASIDE_PREFIX)?.parse().ok()
}

impl Dirs {
    pub(crate) fn member(&self) -> PathBuf {
        member_dir::path(&self.data)
    }

    pub(crate) fn separate_wal(&self) -> Option<&Path> {
        Some(&*self.wal).filter(|wal| !wal.starts_with(self.member()))
    }

    /// Returns where new data and temporary files are prepared.
    pub(crate) fn staged(&self) -> Dirs {
        let mut data = self.journal();
        data.pop();
        self.moved(data.clone(), data.join("wal"))
    }

    pub(crate) fn journal(&self) -> PathBuf {
        startup::data_dir::handoff::swap_journal(&self.data)
    }

    /// Returns the data that was set aside, most recent first.
    pub(crate) fn previous(&self) -> io::Result<Vec<Dirs>> {
        let mut names = names(&self.data)?;
        names.retain(|name| aside_number(name).is_some());
        names.sort_by_key(|name| aside_number(name));
        Ok(names.iter().rev().map(|name| self.aside(name)).collect())
    }

    fn aside(&self, name: &str) -> Dirs {
        self.moved(self.data.join(name), self.wal.join(name))
    }

    fn moved(&self, data: PathBuf, separate_wal: PathBuf) -> Dirs {
        let wal = self
            .wal
            .strip_prefix(self.member())
            .map_or(separate_wal, |rest| member_dir::path(&data).join(rest));
        Dirs { data, wal }
    }

    /// Returns the names of the files of a separate log. Other files may belong to the operator.
    fn log_files(&self) -> io::Result<Vec<String>> {
        let mut names = self.separate_wal().map_or(Ok(Vec::new()), names)?;
        names.retain(|name| [".wal", ".tmp", ".broken"].iter().any(|end| name.ends_with(end)));
        Ok(names)
    }
}

/// The changes of one data directory, which the caller has locked.
pub(super) struct Swap<'a> {
    pub(crate) dirs: &'a Dirs,
    /// Runs after each change. The model fails here to simulate a kill.
    pub(crate) changed: &'a dyn Fn() -> io::Result<()>,
    /// Renames a file. The model fails here to simulate a mount point.
    pub(crate) rename: &'a dyn Fn(&Path, &Path) -> io::Result<()>,
    /// Gives a directory to the owner of the data.
    pub(crate) keep_owner: &'a dyn Fn(&Path) -> io::Result<()>,
}

impl Swap<'_> {
    /// Replaces the data by what is staged, which must be durable, or by nothing. Returns where the old data is.
    #[seeded_bug(SwapBug::NameReused, last.saturating_add(1) => last.max(1))]
    pub(crate) fn run(&self, old: Old) -> io::Result<Option<Dirs>> {
        let dirs = self.dirs;
        let is_empty = names(&dirs.member())?.is_empty() && dirs.log_files()?.is_empty();
        let taken = [names(&dirs.data)?, names(&dirs.wal)?].concat();
        let last = taken
            .iter()
            .filter_map(|name| aside_number(name))
            .max()
            .unwrap_or(0);
        let number = last.saturating_add(1);
        let kept = (old == Old::Keep && !is_empty).then(|| format!("{ASIDE_PREFIX}{number}"));
        self.record(kept.as_deref().unwrap_or(DISCARDED))?;
        self.resume()?;
        Ok(kept.map(|name| dirs.aside(&name)))
    }

    /// Completes the swap in the journal, if there is one, and empties the staging directory.
    #[seeded_bug(SwapBug::StepNotRecorded, self.record(INSTALL)? => ())]
    pub(crate) fn resume(&self) -> io::Result<()> {
        let (journal, staged) = (self.dirs.journal(), self.dirs.staged());
        if journal.try_exists()? {
            let step = fs::read_to_string(&journal)?;
            if step != INSTALL {
                self.move_old(&step)?;
                self.record(INSTALL)?;
            }
            self.install(&staged)?;
            self.remove(&journal)?;
        }
        names(&staged.data)?
            .iter()
            .try_for_each(|name| self.remove(&staged.data.join(name)))
    }

    #[seeded_bug(SwapBug::LogStays, dirs.log_files()? => Vec::<String>::new())]
    fn move_old(&self, name: &str) -> io::Result<()> {
        if name != DISCARDED && aside_number(name).is_none() {
            return Err(io::Error::other(format!(
                "{} is damaged; delete it, and run the command again",
                self.dirs.journal().display()
            )));
        }
        let (dirs, aside) = (self.dirs, self.dirs.aside(name));
        self.create_dir(&aside.data)?;
        let mut moves = Vec::from_iter(
            dirs.log_files()?
                .iter()
                .map(|file| (dirs.wal.join(file), aside.wal.join(file))),
        );
        if !moves.is_empty() {
            self.create_dir(&aside.wal)?;
        }
        if dirs.member().try_exists()? {
            moves.push((dirs.member(), aside.member()));
        }
        for (from, to) in moves {
            if let Err(error) = (self.rename)(&from, &to) {
                self.abandon(&aside)?;
                return Err(io::Error::other(format!(
                    "cannot move {}: {error}. The member's data is unchanged. If it is a mount point or part of a \
                     container image, copy it into a directory on a volume, and set data-dir or wal-dir to that",
                    from.display()
                )));
            }
            self.renamed(&from, &to)?;
        }
        (self.keep_owner)(&aside.data)
    }

    /// Undoes the first step. A rename that has failed usually fails again, and no member starts while there is a journal.
    #[seeded_bug(SwapBug::LogNotMovedBack, aside.log_files()? => Vec::<String>::new())]
    fn abandon(&self, aside: &Dirs) -> io::Result<()> {
        if aside.member().try_exists()? {
            return Err(io::Error::other(format!(
                "the data is partly in {aside}; move it back, and delete {}",
                self.dirs.journal().display()
            )));
        }
        for file in aside.log_files()? {
            self.rename(&aside.wal.join(&file), &self.dirs.wal.join(&file))?;
        }
        // These succeed only for empty directories, and a leftover does no harm.
        let _ = (fs::remove_dir(&aside.wal), fs::remove_dir(&aside.data));
        self.remove(&self.dirs.journal())
    }

    fn install(&self, staged: &Dirs) -> io::Result<()> {
        let (dirs, discarded) = (self.dirs, self.dirs.aside(DISCARDED));
        self.remove(&discarded.wal)?;
        self.remove(&discarded.data)?;
        for file in staged.log_files()? {
            // Copies, because the log can belong on another file system.
            fs::copy(staged.wal.join(&file), dirs.wal.join(&file))?;
            File::open(dirs.wal.join(&file))?.sync_all()?;
            sync_dir(&dirs.wal)?;
            (self.changed)()?;
        }
        if staged.member().try_exists()? {
            (self.keep_owner)(&staged.member())?;
            self.rename(&staged.member(), &dirs.member())?;
        }
        dirs.separate_wal().map_or(Ok(()), self.keep_owner)
    }

    fn record(&self, step: &str) -> io::Result<()> {
        let journal = self.dirs.journal();
        let unfinished = journal.with_extension("unfinished");
        fs::write(&unfinished, step)?;
        File::open(&unfinished)?.sync_all()?;
        (self.changed)()?;
        self.rename(&unfinished, &journal)
    }

    fn create_dir(&self, path: &Path) -> io::Result<()> {
        create_dir(path)?;
        (self.changed)()
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        (self.rename)(from, to)?;
        self.renamed(from, to)
    }

    fn renamed(&self, from: &Path, to: &Path) -> io::Result<()> {
        sync_parent(to)?;
        sync_parent(from)?;
        (self.changed)()
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        match path.symlink_metadata() {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            Ok(found) if found.is_dir() => fs::remove_dir_all(path)?,
            _ => fs::remove_file(path)?,
        }
        sync_parent(path)?;
        (self.changed)()
    }
}

/// Creates a private directory durably, unless it exists.
pub(super) fn create_dir(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)?;
    sync_parent(path)
}

/// Returns the names in a directory; none if it does not exist.
fn names(dir: &Path) -> io::Result<Vec<String>> {
    match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?
            .map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()))
            .collect(),
    }
}
