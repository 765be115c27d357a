//! Records the changes of a real directory, and computes what a crash may leave of them.
//!
//! A crash keeps any subset of the changes to a directory since its last sync, and may empty a file that was not synced.
//! The files of a store are its engine's concern, so a store counts as one durable file.

use data_dir::Step;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use support::SplitMix64;

/// Contents of a directory tree, by relative path.
pub type Image = BTreeMap<PathBuf, Item>;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Item {
    Dir,
    File(Vec<u8>),
    Link(PathBuf),
}

#[derive(Clone, PartialEq, Debug)]
enum Node {
    Dir(u64),
    File(u64),
    Store(u64),
    Link(PathBuf),
}

type Names = BTreeMap<PathBuf, Node>;
/// Names that one operation has set or removed in one directory.
type Change = Vec<(PathBuf, Option<Node>)>;

#[derive(Default)]
pub struct Recorder {
    root: PathBuf,
    /// Open files, so that their inodes are not used again.
    open: HashMap<u64, File>,
    names: BTreeMap<u64, Names>,
    durable_names: BTreeMap<u64, Names>,
    unsynced: BTreeMap<u64, Vec<Change>>,
    contents: HashMap<u64, Vec<u8>>,
    synced_files: HashSet<u64>,
    live_stores: HashSet<u64>,
    seed: u64,
    /// Possible states after a crash at any step so far.
    pub images: BTreeSet<Image>,
}

impl Recorder {
    /// Starts with everything durable.
    pub fn new(root: &Path, seed: u64) -> Recorder {
        let mut recorder = Recorder {
            root: root.to_owned(),
            seed,
            ..Recorder::default()
        };
        recorder.scan(root);
        recorder.unsynced.clear();
        recorder.durable_names = recorder.names.clone();
        recorder.synced_files = recorder.contents.keys().copied().collect();
        recorder
    }

    pub fn record(&mut self, step: Step<'_>) {
        self.live_stores.clear();
        self.scan(&self.root.clone());
        if let Step::Synced(path) = step {
            let inode = fs::metadata(path).unwrap().ino();
            self.synced_files.insert(inode);
            if let Some(names) = self.names.get(&inode) {
                self.durable_names.insert(inode, names.clone());
                self.unsynced.remove(&inode);
            }
        }
        let images = self.crash_now();
        self.images.extend(images);
    }

    /// Returns the states with all, none, and random subsets of the changes that are not durable.
    pub fn crash_now(&mut self) -> BTreeSet<Image> {
        self.seed += 1;
        let mut random = SplitMix64(self.seed);
        let root = fs::metadata(&self.root).unwrap().ino();
        let image = |chance: u64| {
            let mut image = Image::new();
            self.build(root, Path::new(""), &mut || random.below(2) < chance, &mut image);
            image
        };
        [0, 1, 1, 2].into_iter().map(image).collect()
    }

    fn build(&self, dir: u64, at: &Path, survives: &mut dyn FnMut() -> bool, image: &mut Image) {
        let mut names = self.durable_names.get(&dir).cloned().unwrap_or_default();
        let changes = self.unsynced.get(&dir).into_iter().flatten();
        for (name, node) in changes.filter(|_| survives()).flatten() {
            match node {
                Some(node) => names.insert(name.clone(), node.clone()),
                None => names.remove(name),
            };
        }
        for (name, node) in names {
            let path = at.join(name);
            let item = match node {
                Node::Link(target) => Item::Link(target),
                Node::File(inode) if self.synced_files.contains(&inode) || survives() => {
                    Item::File(self.contents[&inode].clone())
                }
                Node::File(_) => Item::File(Vec::new()),
                Node::Dir(inode) => {
                    self.build(inode, &path, survives, image);
                    Item::Dir
                }
                Node::Store(inode) => {
                    // The removal of a store is not atomic.
                    let rows = match self.live_stores.contains(&inode) {
                        true => self.contents[&inode].clone(),
                        false => b"partly removed".to_vec(),
                    };
                    if !rows.is_empty() {
                        image.insert(path.join("rows"), Item::File(rows));
                    }
                    Item::Dir
                }
            };
            image.insert(path, item);
        }
    }

    fn scan(&mut self, dir: &Path) -> u64 {
        let mut names = Names::new();
        for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
            let (path, kind) = (entry.path(), entry.file_type().unwrap());
            let node = if kind.is_symlink() {
                Node::Link(fs::read_link(&path).unwrap())
            } else if kind.is_file() {
                let inode = self.inode(&path);
                self.contents.insert(inode, fs::read(&path).unwrap());
                Node::File(inode)
            } else if entry.file_name().to_string_lossy().starts_with("store") {
                let inode = self.inode(&path);
                self.contents
                    .insert(inode, fs::read(path.join("rows")).unwrap_or_default());
                self.live_stores.insert(inode);
                Node::Store(inode)
            } else {
                Node::Dir(self.scan(&path))
            };
            names.insert(entry.file_name().into(), node);
        }
        let inode = self.inode(dir);
        let before = self.names.insert(inode, names.clone()).unwrap_or_default();
        let changed = before
            .keys()
            .chain(names.keys())
            .filter(|name| before.get(*name) != names.get(*name));
        let change: Change = changed
            .map(|name| (name.clone(), names.get(name).cloned()))
            .collect();
        if !change.is_empty() {
            self.unsynced.entry(inode).or_default().push(change);
        }
        inode
    }

    fn inode(&mut self, path: &Path) -> u64 {
        let file = File::open(path).unwrap();
        let inode = file.metadata().unwrap().ino();
        self.open.insert(inode, file);
        inode
    }
}

/// Returns the contents of a directory.
pub fn read_image(root: &Path) -> Image {
    let mut recorder = Recorder::new(root, 0);
    recorder.crash_now().pop_first().unwrap()
}

/// Fills an empty directory.
pub fn write_image(root: &Path, image: &Image) {
    for (path, item) in image {
        let path = root.join(path);
        let written = match item {
            Item::Dir => fs::create_dir(path),
            Item::File(contents) => fs::write(path, contents),
            Item::Link(target) => std::os::unix::fs::symlink(target, path),
        };
        written.unwrap();
    }
}
