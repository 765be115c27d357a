//! A new password for `root`, on its way from an offline tool to the member.
//!
//! The member proposes it like any other change of a password. A change of the store would make it differ from the others.

use crate::files::error::{At, fail};
use crate::files::{Disk, Layout, Result, json};
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::Path;

/// A request that was forgotten, or that returns in a copy of the directory, must not undo later passwords.
const LIFETIME_MS: u64 = 3_600_000;

#[derive(Serialize, Deserialize)]
struct Request {
    hash: String,
    at_ms: u64,
}

/// Asks the member to give `root` the password with this hash at its next start.
pub fn request_root_password(data_dir: &Path, hash: String, now_ms: u64) -> Result<()> {
    let path = Layout::new(data_dir, None).root_password();
    let text = json::encode(&Request { hash, at_ms: now_ms }).at(&path)?;
    Disk::default().replace_file(&path, text.as_bytes())
}

/// Removes the request, and returns its hash. So it is carried out at most once.
pub fn take_root_password(data_dir: &Path, now_ms: u64) -> Result<Option<String>> {
    let (disk, layout) = (Disk::default(), Layout::new(data_dir, None));
    let path = layout.root_password();
    let text = match std::fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        text => text.at(&path)?,
    };
    disk.remove_file(&path)?;
    disk.sync_dir(&layout.member)?;
    let request: Request = json::decode(&text).at(&path)?;
    if now_ms.abs_diff(request.at_ms) > LIFETIME_MS {
        fail!("the request is older than an hour");
    }
    Ok(Some(request.hash))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_counts_once_and_for_an_hour() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("member")).unwrap();
        for (now_ms, expected) in [(3_000_000, Some("hash")), (4_000_000, None)] {
            request_root_password(dir.path(), "hash".into(), 0).unwrap();
            assert_eq!(
                take_root_password(dir.path(), now_ms).ok().flatten().as_deref(),
                expected
            );
            assert_eq!(take_root_password(dir.path(), 0).unwrap(), None);
        }
    }
}
