//! The file `member/repair`: the state of the last repair, as JSON with a checksum.

use crate::files::error::REJOIN;
use crate::files::json;
use crate::files::layout::Layout;
use crate::repair::error::At;
use crate::repair::{Damage, Error, Phase, Result};
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::Path;
use support::member_dir;

/// State of the last repair of a member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Record {
    /// The member.
    pub member: u64,
    /// Its cluster.
    pub cluster: u64,
    /// The cause.
    pub damage: Damage,
    /// Time at which the repair began, in seconds since 1970.
    pub began: u64,
    /// The next step.
    pub phase: Phase,
    /// Number in the names of the files that are set aside.
    pub number: u64,
    /// Number of the directory that the fetched store gets.
    pub store: u64,
    /// Repairs of this data directory that were completed.
    pub completed: u64,
}

impl Record {
    /// Reads the record of a data directory. Returns `None` if there never was a repair, or if the record is damaged and
    /// the files show that no repair is under way.
    pub fn load(data_dir: &Path) -> Result<Option<Record>> {
        let layout = Layout::new(data_dir, None);
        let path = layout.repair();
        let error = match std::fs::read(&path).and_then(|bytes| json::decode(&bytes)) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            Err(error) if error.kind() == ErrorKind::InvalidData || support::fs::reports_damage(&error) => {
                error
            }
            read => return read.map(Some).at(&path),
        };
        // From its first change until the new store is in place, a repair has a fetched store, or no current one.
        let has_store = layout.current_store()?.is_some_and(|store| store.is_dir());
        if has_store && !layout.member.join(member_dir::FETCHED_STORE).exists() {
            tracing::warn!(%error, path = %path.display(), "ignoring a damaged file; check the disk");
            return Ok(None);
        }
        Err(Error::Local(format!(
            "{} is unreadable ({error}), and a repair was interrupted. To rebuild this member, {REJOIN}",
            path.display()
        )))
    }

    /// Returns whether the repair must be completed before the member runs.
    pub fn is_pending(&self) -> bool {
        self.phase != Phase::Idle
    }

    /// Returns the beginning of the names of the files that the repair sets aside.
    pub(crate) fn prefix(&self) -> String {
        format!("{}{}.", member_dir::DAMAGED_PREFIX, self.number)
    }
}

/// Returns the number of the repair that has set a file of this name aside.
pub(crate) fn repair_of(name: &str) -> Option<u64> {
    let (number, rest) = name.strip_prefix(member_dir::DAMAGED_PREFIX)?.split_once('.')?;
    let is_segment = rest.strip_suffix(".broken").is_some_and(wal::is_segment_name);
    let is_ours = member_dir::is_store(rest) || is_segment;
    number.parse().ok().filter(|_| is_ours)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    /// As released versions write it, without a checksum.
    const STORED: &str = r#"{"member":7,"cluster":9,"damage":{"part":"log","reason":"r"},"began":1,"phase":"idle","number":2,"store":3,"completed":2}"#;

    #[test]
    fn damage_is_noticed_and_stops_only_an_interrupted_repair() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path(), None);
        fs::create_dir_all(layout.store()).unwrap();
        fs::write(layout.repair(), STORED).unwrap();
        let record = Record::load(dir.path()).unwrap().unwrap();
        let intact = json::encode(&record).unwrap().into_bytes();
        assert_eq!(serde_json::from_slice::<Record>(&intact).unwrap(), record);
        for at in 0..intact.len() {
            let mut damaged = intact.clone();
            damaged[at] ^= 1;
            fs::write(layout.repair(), damaged).unwrap();
            let found = Record::load(dir.path()).unwrap();
            assert!(found.is_none_or(|found| found == record), "byte {at}");
        }
        fs::write(layout.repair(), "").unwrap();
        fs::create_dir(layout.member.join(member_dir::FETCHED_STORE)).unwrap();
        assert!(Record::load(dir.path()).is_err());
        fs::rename(
            layout.member.join(member_dir::FETCHED_STORE),
            layout.member.join("store.3"),
        )
        .unwrap();
        fs::remove_dir(layout.store()).unwrap();
        std::os::unix::fs::symlink("store.2", layout.store()).unwrap();
        assert!(Record::load(dir.path()).is_err());
    }
}
