//! The file `member/peer-keys`: the JSON of [`Stored`].
//!
//! It isn't synced. A member that has lost it creates another key, and the others fetch that.

use super::trust::Stored;
use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use support::member_dir;

pub(super) fn path(data_dir: &Path) -> PathBuf {
    member_dir::join(data_dir, member_dir::PEER_KEYS)
}

pub(super) fn load(path: &Path) -> Option<Stored> {
    // The parser's message could quote the secret.
    let parse = |json: Vec<u8>| serde_json::from_slice(&json).map_err(|_| ErrorKind::InvalidData.into());
    match fs::read(path).and_then(parse) {
        Ok(stored) => Some(stored),
        Err(error) if error.kind() == ErrorKind::NotFound => None,
        Err(error) => {
            tracing::warn!(path = %path.display(), %error, "cannot read the keys of the peers; creating a new key");
            None
        }
    }
}

pub(super) fn save(path: &Path, stored: &Stored) {
    let unfinished = path.with_extension("unfinished");
    let write = || -> io::Result<()> {
        let mut options = OpenOptions::new();
        let mut file = options
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&unfinished)?;
        file.write_all(&serde_json::to_vec(stored)?)?;
        fs::rename(&unfinished, path)
    };
    if let Err(error) = write() {
        tracing::warn!(path = %path.display(), %error, "cannot store the keys of the peers");
    }
}
