//! The file `member/repair`: the state of the last repair, as JSON.

use crate::files::layout::{Layout, store_number};
use crate::repair::error::At;
use crate::repair::{Damage, Error, Phase, Result};
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// State of the last repair of a member.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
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
    /// Reads the record of a data directory. Returns `None` if there never was a repair.
    pub fn load(data_dir: &Path) -> Result<Option<Record>> {
        let path = Record::path(data_dir);
        let json = match std::fs::read(&path) {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                return Ok(None);
            }
            read => read.at(&path)?,
        };
        serde_json::from_slice(&json).map(Some).map_err(|error| {
            Error::Local(format!(
                "{} is unreadable ({error}); if the last repair was completed, remove this file, and otherwise remove \
                 this member from the cluster and add it again with an empty data directory",
                path.display()
            ))
        })
    }

    /// Returns whether the repair must be completed before the member runs.
    pub fn is_pending(&self) -> bool {
        self.phase != Phase::Idle
    }

    /// Returns the beginning of the names of the files that the repair sets aside.
    pub fn prefix(&self) -> String {
        format!("{DAMAGED}{}.", self.number)
    }

    pub(crate) fn path(data_dir: &Path) -> PathBuf {
        Layout::new(data_dir, None).repair()
    }
}

const DAMAGED: &str = "damaged.";

/// Returns the number of the repair that has set a file of this name aside.
pub(crate) fn repair_of(name: &str) -> Option<u64> {
    let (number, rest) = name.strip_prefix(DAMAGED)?.split_once('.')?;
    let is_ours = rest == "store" || store_number(rest).is_some() || rest.ends_with(".wal.broken");
    number.parse().ok().filter(|_| is_ours)
}
