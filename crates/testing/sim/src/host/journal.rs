//! Follows the changes of a real directory tree, and computes what a crash leaves of them.
//!
//! A power failure keeps any subset of the changes to a directory since its last sync, and of the files that were written
//! since theirs (ALICE, OSDI'14). The files within a store are its engine's concern, so they count as durable.

use crate::world::rng::Rng;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// The changes that a crash loses, among those that are not durable.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Loss {
    /// None: only the process ends.
    Nothing,
    /// All of them.
    All,
    /// All but the last change of a name, which is the worst order in which a disk can write them.
    AllButLast,
    /// A random half.
    Half,
}

#[derive(Clone, PartialEq)]
enum Node {
    /// Directories and files are identified by their inodes.
    Directory(u64),
    File(u64),
    Link(PathBuf),
}

type Names = BTreeMap<OsString, Node>;

/// The names that one step has set or removed in one directory. They survive together, as in a rename.
struct Change {
    step: u64,
    names: Vec<(OsString, Option<Node>)>,
}

#[derive(Default)]
struct Directory {
    names: Names,
    durable: Names,
    unsynced: Vec<Change>,
    is_store: bool,
    /// The last step after which it existed.
    seen: u64,
}

#[derive(Default)]
struct Contents {
    current: Vec<u8>,
    durable: Vec<u8>,
}

/// The changes below a directory since a moment at which everything was durable.
pub(crate) struct Journal {
    root: PathBuf,
    /// Open files, so that their inodes are not used again.
    pinned: BTreeMap<u64, File>,
    directories: BTreeMap<u64, Directory>,
    files: BTreeMap<u64, Contents>,
    step: u64,
    /// The last step that has changed a name.
    last_change: u64,
}

impl Journal {
    pub(crate) fn begin(root: &Path) -> io::Result<Journal> {
        let mut journal = Journal {
            root: root.to_owned(),
            pinned: BTreeMap::new(),
            directories: BTreeMap::new(),
            files: BTreeMap::new(),
            step: 0,
            last_change: 0,
        };
        journal.scan(root, true)?;
        Ok(journal)
    }

    /// Records the changes of one step. `synced` is the inode that the step has made durable.
    pub(crate) fn record(&mut self, synced: Option<u64>) -> io::Result<()> {
        self.step += 1;
        self.scan(&self.root.clone(), false)?;
        synced.into_iter().for_each(|inode| self.sync(inode));
        Ok(())
    }

    /// Replaces the tree by the state after a power failure at the last recorded step.
    pub(crate) fn lose(self, loss: Loss, rng: &mut Rng) -> io::Result<()> {
        let root = fs::metadata(&self.root)?.ino();
        fs::remove_dir_all(&self.root)?;
        self.write(root, &self.root, &mut |step| match loss {
            Loss::Nothing => true,
            Loss::All => false,
            Loss::AllButLast => step == Some(self.last_change),
            Loss::Half => rng.percent(50),
        })
    }

    /// `survives` gets the step of a change of names, or `None` for the contents of a file.
    fn write(
        &self,
        inode: u64,
        path: &Path,
        survives: &mut dyn FnMut(Option<u64>) -> bool,
    ) -> io::Result<()> {
        fs::create_dir(path)?;
        let directory = &self.directories[&inode];
        // The removal of a store is not atomic: its name can outlive its files.
        if directory.is_store && directory.seen < self.step {
            return Ok(());
        }
        let mut names = directory.durable.clone();
        let kept = directory.unsynced.iter().filter(|it| survives(Some(it.step)));
        for (name, node) in kept.flat_map(|change| change.names.clone()) {
            match node {
                Some(node) => names.insert(name, node),
                None => names.remove(&name),
            };
        }
        for (name, node) in names {
            let path = path.join(name);
            match node {
                Node::Directory(inode) => self.write(inode, &path, survives)?,
                Node::Link(target) => std::os::unix::fs::symlink(target, path)?,
                Node::File(inode) => {
                    let Contents { current, durable } = &self.files[&inode];
                    let is_kept = current == durable || survives(None);
                    fs::write(path, if is_kept { current } else { durable })?;
                }
            }
        }
        Ok(())
    }

    fn sync(&mut self, inode: u64) {
        if let Some(file) = self.files.get_mut(&inode) {
            file.durable.clone_from(&file.current);
        }
        if let Some(directory) = self.directories.get_mut(&inode) {
            directory.durable.clone_from(&directory.names);
            directory.unsynced.clear();
        }
    }

    /// Reads a directory, and returns its inode.
    fn scan(&mut self, path: &Path, is_durable: bool) -> io::Result<u64> {
        let is_store = path.file_name().is_some_and(|name| {
            let name = name.to_string_lossy();
            name.starts_with("store") || name.starts_with("damaged.")
        });
        let (is_durable, mut names) = (is_durable || is_store, Names::new());
        for entry in fs::read_dir(path)? {
            let entry = entry?;
            let (path, kind) = (entry.path(), entry.file_type()?);
            let node = if kind.is_symlink() {
                Node::Link(fs::read_link(&path)?)
            } else if kind.is_dir() {
                Node::Directory(self.scan(&path, is_durable)?)
            } else {
                let inode = self.pin(&path)?;
                self.files.entry(inode).or_default().current = fs::read(&path)?;
                if is_durable {
                    self.sync(inode);
                }
                Node::File(inode)
            };
            names.insert(entry.file_name(), node);
        }
        let inode = self.pin(path)?;
        let directory = self.directories.entry(inode).or_default();
        let all: BTreeSet<&OsString> = directory.names.keys().chain(names.keys()).collect();
        let changed = all
            .into_iter()
            .filter(|name| directory.names.get(*name) != names.get(*name));
        let change = Change {
            step: self.step,
            names: changed
                .map(|name| (name.clone(), names.get(name).cloned()))
                .collect(),
        };
        (directory.names, directory.is_store, directory.seen) = (names, is_store, self.step);
        if is_durable {
            self.sync(inode);
        } else if !change.names.is_empty() {
            directory.unsynced.push(change);
            self.last_change = self.step;
        }
        Ok(inode)
    }

    fn pin(&mut self, path: &Path) -> io::Result<u64> {
        let inode = fs::metadata(path)?.ino();
        if let Entry::Vacant(place) = self.pinned.entry(inode) {
            place.insert(File::open(path)?);
        }
        Ok(inode)
    }
}
