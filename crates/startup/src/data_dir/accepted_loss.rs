//! The file `member/accepted-loss`, by which a value of `--unsafe-accept-log-loss` covers only one loss.
//!
//! The log continues at a lower index after a loss. A flag that is left in the settings would otherwise cover the next one.

use crate::divergence::{load, store};
use crate::files::{Disk, Result};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use support::member_dir;
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the simulator's runs with cut logs must find.
    pub enum ConsentBug {
        /// The operator's consent to one loss also covers a later one.
        LaterLossAccepted,
    }
}

/// The last loss that the operator has accepted on this member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AcceptedLoss {
    /// Term and index of the last lost entry.
    last: (u64, u64),
    /// The highest value that the flag has had for this or an earlier loss.
    flag: u64,
    /// The same, only for the earlier ones.
    spent: u64,
}

impl AcceptedLoss {
    /// Returns the record of a loss up to `last`, which `flag` has accepted.
    pub fn new(earlier: Option<AcceptedLoss>, last: (u64, u64), flag: u64) -> AcceptedLoss {
        AcceptedLoss {
            last,
            flag: flag.max(earlier.map_or(0, |earlier| earlier.flag)),
            spent: AcceptedLoss::spent(earlier, last),
        }
    }

    /// Returns the lowest value of the flag that accepts a loss up to `last`.
    pub fn flag_for(earlier: Option<AcceptedLoss>, last: (u64, u64)) -> u64 {
        last.1.max(AcceptedLoss::spent(earlier, last).saturating_add(1))
    }

    #[seeded_bug(ConsentBug::LaterLossAccepted, return 0)]
    fn spent(earlier: Option<AcceptedLoss>, last: (u64, u64)) -> u64 {
        match earlier {
            Some(earlier) if earlier.last == last => earlier.spent,
            Some(earlier) => earlier.flag,
            None => 0,
        }
    }

    /// Reads the file. A damaged one counts as missing.
    pub fn load(data_dir: &Path) -> Result<Option<AcceptedLoss>> {
        Ok(load(&path(data_dir))?.flatten())
    }

    /// Writes the file durably.
    pub fn store(&self, data_dir: &Path) -> Result<()> {
        store(&Disk::default(), &path(data_dir), self)
    }
}

fn path(data_dir: &Path) -> PathBuf {
    member_dir::join(data_dir, member_dir::ACCEPTED_LOSS)
}
