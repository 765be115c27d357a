//! The directory of a setup. Only its owner can enter it, and a new folder appears complete or not at all.
//!
//! Changes stay in memory until they are saved, so a refusal or a dry run leaves no trace.

use super::authority::{self, Files, PEER, PemCertificate, SERVER};
use crate::Result;
use crate::member::at;
use ctl::Failure;
use rustix::fs::{FlockOperation, flock};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use support::fs::{sync_dir, sync_parent};

pub(super) const AUTHORITIES: &str = "ca";
pub(super) const MEMBERS: &str = "members";
pub(super) const CLIENTS: &str = "clients";
pub(super) const RECORDS: &str = "records";
/// The operator's files for all members.
pub(super) const SECRETS: &str = "secrets";
/// The certificates of a member, which it reloads while it runs.
pub(super) const CERTIFICATES: [&str; 6] = [
    "ca.pem",
    "peer-ca.pem",
    "server.pem",
    "server.key",
    "peer.pem",
    "peer.key",
];
/// Hidden, so that what a killed command has left is never taken for a member or installed.
const UNFINISHED: &str = ".unfinished-";
const PRIVATE_DIR: u32 = 0o700;

/// A setup, locked against other commands.
pub(super) struct Folder {
    dir: PathBuf,
    /// `None` until a new setup is saved.
    lock: Option<File>,
    /// The texts that are not saved yet, by their path. `None` removes a file.
    unsaved: RefCell<BTreeMap<PathBuf, Option<String>>>,
}

/// Returns whether the setup writes this file in a member's folder.
pub(super) fn is_generated_file(name: &str) -> bool {
    CERTIFICATES.contains(&name) || ["quorate.yaml", "revocations.crl"].contains(&name)
}

/// The place of a certificate and its key.
pub(super) struct Pair {
    pub(crate) group: &'static str,
    pub(crate) name: String,
    pub(crate) folder: PathBuf,
    /// The name of both files, without the extension.
    pub(crate) stem: String,
}

impl Pair {
    pub(super) fn certificate(&self) -> PathBuf {
        self.folder.join(format!("{}.pem", self.stem))
    }
}

/// Creates the directory `path`, with these folders and their files.
fn create(path: &Path, folders: &[(PathBuf, Files)]) -> Result {
    let create = || {
        let path = std::path::absolute(path)?;
        let parent = path.parent().unwrap_or(&path);
        fs::create_dir_all(parent)?;
        let unfinished = tempfile::Builder::new()
            .prefix(UNFINISHED)
            .permissions(Permissions::from_mode(PRIVATE_DIR))
            .tempdir_in(parent)?;
        for (name, files) in folders {
            let folder = unfinished.path().join(name);
            fs::DirBuilder::new()
                .recursive(true)
                .mode(PRIVATE_DIR)
                .create(&folder)?;
            write_files(&folder, files)?;
            sync_parent(&folder)?;
        }
        sync_dir(unfinished.path())?;
        // Fails if another command has filled the directory meanwhile.
        fs::rename(unfinished.path(), &path)?;
        sync_parent(&path)
    };
    create().map_err(at(path))
}

/// Writes all files before it replaces any, so that a full disk cannot separate a key from its certificate.
fn write_files(folder: &Path, files: &Files) -> io::Result<()> {
    let mut written = Vec::new();
    for (name, text) in files {
        if fs::read(folder.join(name)).is_ok_and(|old| old == text.as_bytes()) {
            continue;
        }
        // Created with mode 600.
        let mut file = tempfile::Builder::new().prefix(UNFINISHED).tempfile_in(folder)?;
        file.write_all(text.as_bytes())?;
        if [".pem", ".crl", ".yaml", ".sh"]
            .iter()
            .any(|end| name.ends_with(end))
            || name == "env"
        {
            file.as_file().set_permissions(Permissions::from_mode(0o644))?;
        }
        file.as_file().sync_all()?;
        written.push((file, folder.join(name)));
    }
    for (file, path) in written {
        file.persist(path)?;
    }
    sync_dir(folder)
}

impl Folder {
    /// Returns an empty setup, whose directory is created when it is saved.
    pub(super) fn new(dir: &Path) -> Result<Folder> {
        if dir.symlink_metadata().is_ok() {
            return Err(Failure::error(format!(
                "{} exists already, and nothing was changed. To extend that cluster, edit its cluster.yaml. For another \
                 cluster, choose a new directory with --dir",
                dir.display()
            )));
        }
        Ok(Folder {
            dir: dir.to_owned(),
            lock: None,
            unsaved: RefCell::default(),
        })
    }

    pub(super) fn open(dir: &Path) -> Result<Folder> {
        if !dir.join(MEMBERS).is_dir() {
            return Err(Failure::error(format!(
                "{} was not created by `setup cluster`; name that directory with --dir",
                dir.display()
            )));
        }
        let lock = File::open(dir).map_err(at(dir))?;
        if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_err() {
            eprintln!("Waiting for another command that uses {}.", dir.display());
            flock(&lock, FlockOperation::LockExclusive).map_err(|error| at(dir)(error.into()))?;
        }
        Ok(Folder {
            dir: dir.to_owned(),
            lock: Some(lock),
            unsaved: RefCell::default(),
        })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn path(&self, group: &str, name: &str) -> PathBuf {
        self.dir.join(group).join(name)
    }

    /// Returns the visible entries of a directory that are folders, or else files.
    fn entries(&self, dir: &Path, are_folders: bool) -> Result<BTreeSet<String>> {
        let mut names = BTreeSet::new();
        if dir.try_exists().map_err(at(dir))? {
            for entry in fs::read_dir(dir).map_err(at(dir))? {
                let entry = entry.map_err(at(dir))?;
                if entry.path().is_dir() == are_folders {
                    names.insert(entry.file_name().to_string_lossy().into_owned());
                }
            }
        }
        for (path, text) in self.unsaved.borrow().iter() {
            let parts = Vec::from_iter(path.strip_prefix(dir).into_iter().flatten());
            match (&parts[..], text) {
                ([name], None) => drop(names.remove(&*name.to_string_lossy())),
                ([name, rest @ ..], Some(_)) if rest.is_empty() != are_folders => {
                    names.insert(name.to_string_lossy().into_owned());
                }
                _ => {}
            }
        }
        names.retain(|name| !name.starts_with('.'));
        Ok(names)
    }

    /// Returns the names of the members or of the clients that have a certificate.
    pub(super) fn names(&self, group: &str) -> Result<Vec<String>> {
        let has_certificate = |name: &String| {
            let stem = if group == MEMBERS { SERVER } else { name };
            self.has(group, name, &format!("{stem}.pem"))
        };
        let names = self.entries(&self.dir.join(group), true)?;
        Ok(names.into_iter().filter(has_certificate).collect())
    }

    pub(super) fn has(&self, group: &str, name: &str, file: &str) -> bool {
        !matches!(self.read_optional(&self.path(group, name).join(file)), Ok(None))
    }

    pub(super) fn read(&self, group: &str, name: &str, file: &str) -> Result<String> {
        let path = self.path(group, name).join(file);
        let missing = || Failure::error(format!("{} is missing", path.display()));
        let (bytes, mut text) = (self.read_optional(&path)?.ok_or_else(missing)?, Vec::new());
        document::decode(&mut &*bytes, &mut text).map_err(at(&path))?;
        Ok(String::from_utf8_lossy(&text).replace("\r\n", "\n"))
    }

    /// Returns `None` only if the file does not exist.
    pub(super) fn read_optional(&self, path: &Path) -> Result<Option<Vec<u8>>> {
        if let Some(text) = self.unsaved.borrow().get(path) {
            return Ok(text.clone().map(String::into_bytes));
        }
        match fs::read(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(at(path)),
        }
    }

    /// Returns the certificates of a file, and none if it does not exist.
    pub(super) fn certificates(&self, path: &Path) -> Result<Vec<PemCertificate>> {
        let bytes = self.read_optional(path)?.unwrap_or_default();
        authority::parse_all(&String::from_utf8_lossy(&bytes))
            .map_err(|reason| Failure::error(format!("{} {reason}", path.display())))
    }

    /// Returns the files of a folder at the top, which need not exist.
    pub(super) fn files(&self, name: &str) -> Result<Vec<PathBuf>> {
        let dir = self.dir.join(name);
        Ok(self
            .entries(&dir, false)?
            .iter()
            .map(|file| dir.join(file))
            .collect())
    }

    /// Returns the places of all certificates of the members and the clients.
    pub(super) fn pairs(&self) -> Result<Vec<Pair>> {
        let pair = |group, name: &str, stem: &str| Pair {
            group,
            name: name.to_owned(),
            folder: self.path(group, name),
            stem: stem.to_owned(),
        };
        let mut pairs = Vec::new();
        for name in self.names(MEMBERS)? {
            pairs.extend([SERVER, PEER].map(|stem| pair(MEMBERS, &name, stem)));
        }
        pairs.extend(self.names(CLIENTS)?.iter().map(|name| pair(CLIENTS, name, name)));
        Ok(pairs)
    }

    /// Returns the files of a folder, including those that the operator has added.
    pub(super) fn contents(&self, group: &str, name: &str) -> Result<Files> {
        let files = self.entries(&self.path(group, name), false)?.into_iter();
        // Editors leave their copies beside a file.
        files
            .filter(|file| !file.ends_with('~'))
            .map(|file| Ok((file.clone(), self.read(group, name, &file)?)))
            .collect()
    }

    pub(super) fn certificate(&self, group: &str, name: &str, pair: &str) -> Result<x509::Certificate> {
        let file = format!("{pair}.pem");
        authority::parse(&self.read(group, name, &file)?).map_err(|reason| {
            Failure::error(format!(
                "{} {reason}",
                self.path(group, name).join(file).display()
            ))
        })
    }

    /// Creates or replaces these files.
    pub(super) fn write(&self, group: &str, name: &str, files: &Files) {
        for (file, text) in files {
            if self.read(group, name, file).ok().as_ref() != Some(text) {
                let path = self.path(group, name).join(file);
                self.unsaved.borrow_mut().insert(path, Some(text.clone()));
            }
        }
    }

    /// Removes these files, and their folder if that has no others.
    pub(super) fn remove(&self, group: &str, name: &str, files: impl IntoIterator<Item = String>) {
        let paths = files
            .into_iter()
            .map(|file| (self.path(group, name).join(file), None));
        self.unsaved.borrow_mut().extend(paths);
    }

    /// Returns the clients whose folders have changes that are not saved yet.
    pub(super) fn changed_clients(&self) -> Result<Vec<String>> {
        let mut names = self.names(CLIENTS)?;
        let unsaved = self.unsaved.borrow();
        names.retain(|name| {
            unsaved
                .keys()
                .any(|path| path.starts_with(self.path(CLIENTS, name)))
        });
        Ok(names)
    }

    pub(super) fn save(&self) -> Result {
        let (mut folders, mut removed) = (BTreeMap::<PathBuf, Files>::new(), Vec::new());
        for (path, text) in self.unsaved.take() {
            let relative = path.strip_prefix(&self.dir).unwrap_or(&path);
            match (relative.parent(), relative.file_name(), text) {
                (Some(parent), Some(name), Some(text)) => {
                    let files = folders.entry(parent.to_owned()).or_default();
                    files.push((name.to_string_lossy().into_owned(), text));
                }
                _ => removed.push(path),
            }
        }
        // The manual writes files into it, and a setup from version 0.6 lacks it.
        if !folders.is_empty() && fs::symlink_metadata(self.dir.join(SECRETS)).is_err() {
            folders.entry(SECRETS.into()).or_default();
        }
        let mut folders = Vec::from_iter(folders);
        if self.lock.is_none() {
            return create(&self.dir, &folders);
        }
        // The rest follows from the CAs and the description. With the records first, no certificate is beyond revocation.
        let order = ["ca/next", AUTHORITIES, RECORDS, SECRETS, ""];
        let rank = |name: &Path| order.iter().position(|first| name == Path::new(first));
        folders.sort_by_key(|(name, _)| rank(name).unwrap_or(order.len()));
        for (name, files) in folders {
            let path = self.dir.join(name);
            if path.is_dir() {
                write_files(&path, &files).map_err(at(&path))?;
            } else {
                create(&path, &[(PathBuf::new(), files)])?;
            }
        }
        // In this order, the stage of a replacement goes before the CAs that it needs.
        for path in removed.iter().rev().filter(|path| path.exists()) {
            fs::remove_file(path)
                .and_then(|()| sync_parent(path))
                .map_err(at(path))?;
            // Succeeds only if it is empty.
            let _ = path.parent().map(fs::remove_dir);
        }
        Ok(())
    }
}
