//! The directory of a setup. Only its owner can enter it, and a new folder appears complete or not at all.

use super::authority::{self, Authorities, Authority, Files, PEER, PemCertificate, SERVER};
use super::texts::{self, CONFIG, PEER_URL, Peers};
use crate::Result;
use crate::member::at;
use ctl::Failure;
use rustix::fs::{FlockOperation, flock};
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use support::fs::{sync_dir, sync_parent};

pub(super) const AUTHORITIES: &str = "ca";
pub(super) const MEMBERS: &str = "members";
pub(super) const CLIENTS: &str = "clients";
pub(super) const RECORDS: &str = "records";
/// Hidden, so that what a killed command has left is never taken for a member or installed.
const UNFINISHED: &str = ".unfinished-";
const PRIVATE_DIR: u32 = 0o700;

/// An existing setup, locked against other commands.
pub(super) struct Folder {
    dir: PathBuf,
    _lock: File,
}

/// The place of a certificate and its key.
pub(super) struct Pair {
    pub group: &'static str,
    pub name: String,
    pub folder: PathBuf,
    /// The name of both files, without the extension.
    pub stem: String,
}

impl Pair {
    pub(super) fn certificate(&self) -> PathBuf {
        self.folder.join(format!("{}.pem", self.stem))
    }
}

/// Creates the directory `path`, with these folders and their files.
pub(super) fn create(path: &Path, folders: &[(PathBuf, Files)]) -> Result {
    if path.symlink_metadata().is_ok() {
        return Err(Failure::error(format!(
            "{} exists already, and nothing was changed. To extend that cluster, use `setup member` or `setup client`. \
             For another cluster, choose a new directory with --dir",
            path.display()
        )));
    }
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
        if !name.ends_with(".key") {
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

fn read(path: &Path) -> Result<String> {
    let text = fs::read_to_string(path).map_err(at(path))?;
    // Editors on Windows add both.
    Ok(text.trim_start_matches('\u{feff}').replace("\r\n", "\n"))
}

/// Returns the visible entries of a directory that are folders, or else files.
fn entries(dir: &Path, are_folders: bool) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir).map_err(at(dir))? {
        let entry = entry.map_err(at(dir))?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') && entry.path().is_dir() == are_folders {
            names.push(name);
        }
    }
    names.sort();
    Ok(names)
}

impl Folder {
    pub(super) fn open(dir: &Path) -> Result<Folder> {
        if !dir.join(MEMBERS).is_dir() {
            return Err(Failure::error(format!(
                "{} was not created by `setup cluster`; name that directory with --dir",
                dir.display()
            )));
        }
        let lock = File::open(dir).map_err(at(dir))?;
        flock(&lock, FlockOperation::LockExclusive).map_err(|error| at(dir)(error.into()))?;
        Ok(Folder {
            dir: dir.to_owned(),
            _lock: lock,
        })
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    pub(super) fn path(&self, group: &str, name: &str) -> PathBuf {
        self.dir.join(group).join(name)
    }

    /// Returns the names of the members or of the clients.
    pub(super) fn names(&self, group: &str) -> Result<Vec<String>> {
        entries(&self.dir.join(group), true)
    }

    pub(super) fn read(&self, group: &str, name: &str, file: &str) -> Result<String> {
        read(&self.path(group, name).join(file))
    }

    /// Returns `None` only if the file does not exist.
    pub(super) fn read_optional(&self, path: &Path) -> Result<Option<Vec<u8>>> {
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
        if !dir.try_exists().map_err(at(&dir))? {
            return Ok(Vec::new());
        }
        Ok(entries(&dir, false)?.iter().map(|file| dir.join(file)).collect())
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

    /// Returns the files of a member or a client, including those that the operator has added.
    pub(super) fn contents(&self, group: &str, name: &str) -> Result<Files> {
        let files = entries(&self.path(group, name), false)?.into_iter();
        files
            .map(|file| Ok((file.clone(), self.read(group, name, &file)?)))
            .collect()
    }

    pub(super) fn certificate(&self, group: &str, name: &str, pair: &str) -> Result<x509::Certificate> {
        let path = self.path(group, name).join(format!("{pair}.pem"));
        authority::parse(&read(&path)?)
            .map_err(|reason| Failure::error(format!("{} {reason}", path.display())))
    }

    pub(super) fn authorities(&self) -> Result<Authorities> {
        let load = |name: &'static str| {
            let file = |extension: &str| read(&self.path(AUTHORITIES, &format!("{name}.{extension}")));
            Authority::load(name, file("pem")?, &file("key")?)
        };
        Ok(Authorities {
            clients: load(authority::CA)?,
            peers: load(authority::PEER_CA)?,
        })
    }

    /// Returns the configuration file of each member.
    pub(super) fn configs(&self) -> Result<BTreeMap<String, String>> {
        let names = self.names(MEMBERS)?.into_iter();
        names
            .map(|name| Ok((name.clone(), self.read(MEMBERS, &name, CONFIG)?)))
            .collect()
    }

    pub(super) fn peers(&self) -> Result<Peers> {
        let mut peers = Peers::new();
        for name in self.names(MEMBERS)? {
            let url = self.setting(&name, PEER_URL)?;
            peers.insert(name, url);
        }
        Ok(peers)
    }

    /// Returns a setting that a member's configuration file must have.
    pub(super) fn setting(&self, member: &str, key: &str) -> Result<String> {
        let path = self.path(MEMBERS, member).join(CONFIG);
        texts::setting(&read(&path)?, key)
            .and_then(|value| value.ok_or_else(|| format!("{key} is missing")))
            .map_err(|reason| Failure::error(format!("{}: {reason}", path.display())))
    }

    /// Creates a folder, or replaces these files in it.
    pub(super) fn write(&self, group: &str, name: &str, files: &Files) -> Result {
        let path = self.path(group, name);
        if path.is_dir() {
            return write_files(&path, files).map_err(at(&path));
        }
        create(&path, &[(PathBuf::new(), files.clone())])
    }
}
