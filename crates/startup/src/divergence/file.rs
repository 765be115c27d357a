//! The files `member/history` and `member/peers`, and the form of all files about histories.

use super::choice::Choices;
use super::profile::Origin;
use crate::Settings;
use crate::files::disk::read_existing;
use crate::files::error::At;
use crate::files::{Disk, Layout, Result};
use crate::founding::Stage;
use crate::settings::ForceRequest;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use state_machine::lineage::Lineage;
use state_machine::membership::Member;
use std::collections::BTreeSet;
use std::path::Path;

/// The facts about a member's history that it needs before its store is open.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct History {
    /// Number of the data directory, as in the founding's record. An earlier version may have replaced that record.
    pub(crate) directory: u64,
    pub(crate) origin: Origin,
    /// Whether the member has served clients from this directory.
    pub(crate) has_served: bool,
    /// Whether the last start had `--force-new-cluster`.
    pub(crate) had_force_flag: bool,
    /// The lineage at the last election.
    pub(crate) lineage: Lineage,
    pub(crate) members: Vec<Member>,
    /// The members that `--force-new-cluster` has removed here, and whose addresses no member has taken since.
    pub(crate) former: Vec<Member>,
    /// The peer URLs that this member advertised at its last start with `--force-new-cluster`.
    pub(crate) forced_at: Vec<String>,
    /// Number of members before `--force-new-cluster`.
    pub(crate) size_before_force: usize,
    /// An applied index at or after the entry that last gave the only voter a second one.
    pub(crate) alone_until: u64,
    /// The replicas that continue in this founding, if it began with the promotion of a standby.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) promoted: Option<BTreeSet<u64>>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) descent: Descent,
    /// `None` until the member has served, and in the directory of an earlier version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) first_served: Option<FirstServed>,
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) choices: Choices,
    /// Revision of the users and roles.
    #[serde(skip_serializing_if = "is_default")]
    pub(crate) auth_revision: u64,
    /// Digest of the `--initial-cluster-token` with which the member has last had a quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) token: Option<u32>,
    /// Digest of the `--initial-cluster` with which it has last had a quorum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) listed: Option<u32>,
}

/// The clusters that a founding has come from. Members that join it take this over.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Descent {
    /// IDs of the members in the snapshot that it was restored from.
    pub(crate) restored_from: BTreeSet<u64>,
    /// The foundings that it was forced from, at the address that the forced member had in them.
    pub(crate) replaced: Vec<Stage>,
    /// Revision of the users and roles that have authorized its promotion.
    pub(crate) promoted_with: Option<u64>,
}

/// The time and the place at which a member has begun to serve its history.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct FirstServed {
    pub(crate) at_ms: u64,
    pub(crate) peer_urls: Vec<String>,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl History {
    /// Reads the file. The member can run without it, so a damaged one counts as missing.
    pub(crate) fn load(layout: &Layout) -> Result<Option<History>> {
        Ok(load(&layout.history())?.flatten())
    }

    pub(crate) fn store(&self, disk: &Disk, layout: &Layout) -> Result<()> {
        store(disk, &layout.history(), self)
    }

    /// Returns whether an earlier start has already acted on this `--force-new-cluster` or request. It is then not a new
    /// decision of an operator, and must not prevail over other histories.
    pub(crate) fn has_old_force_flag(&self, settings: &Settings) -> bool {
        match settings.force_request {
            None => settings.force_new_cluster && self.had_force_flag,
            Some(ForceRequest::New) => false,
            Some(ForceRequest::Begun) => self.has_unfinished_force(),
        }
    }

    /// Returns whether a forced recovery has begun here, and its entries may not be in the log yet. No client has seen its
    /// result, so it can be repeated.
    pub(crate) fn has_unfinished_force(&self) -> bool {
        self.origin == Origin::Forced && !self.has_served && self.promoted.is_none()
    }
}

/// Returns whether a member had this `--initial-cluster` when it last had a quorum. If so, its data is the newer of the two.
pub fn has_had_quorum_with(data_dir: &Path, initial_cluster: &str) -> bool {
    let history = History::load(&Layout::new(data_dir, None)).ok().flatten();
    history.is_some_and(|history| history.listed == Some(listed_digest(initial_cluster)))
}

pub(crate) fn listed_digest(initial_cluster: &str) -> u32 {
    crc32c::crc32c(initial_cluster.as_bytes())
}

/// Reads the peer URLs at which this member has met its cluster while it had no data.
pub(crate) fn load_hints(layout: &Layout) -> Result<BTreeSet<String>> {
    Ok(load(&layout.peers())?.flatten().unwrap_or_default())
}

pub(crate) fn store_hints(disk: &Disk, layout: &Layout, urls: &BTreeSet<String>) -> Result<()> {
    disk.create_dir(&layout.member)?;
    store(disk, &layout.peers(), urls)
}

/// Returns a line of JSON, and a line with its CRC-32C.
pub(super) fn encode(value: &impl Serialize) -> serde_json::Result<String> {
    let json = serde_json::to_string(value)?;
    Ok(format!("{json}\n{:08x}\n", crc32c::crc32c(json.as_bytes())))
}

pub(crate) fn store(disk: &Disk, path: &Path, value: &impl Serialize) -> Result<()> {
    disk.replace_file(path, encode(value).at(path)?.as_bytes())
}

/// Returns `None` if there is no file, and `Some(None)` if it is damaged.
pub(crate) fn load<T: DeserializeOwned>(path: &Path) -> Result<Option<Option<T>>> {
    let decode = |bytes: &[u8]| {
        let (json, sum) = str::from_utf8(bytes).ok()?.trim_end().split_once('\n')?;
        let is_intact = u32::from_str_radix(sum, 16).ok()? == crc32c::crc32c(json.as_bytes());
        serde_json::from_str(json).ok().filter(|_| is_intact)
    };
    let found = match read_existing(path) {
        Err(_) if std::fs::read(path).is_err_and(|error| support::fs::reports_damage(&error)) => Some(None),
        read => read?.map(|bytes| decode(&bytes)),
    };
    if matches!(found, Some(None)) {
        tracing::warn!(path = %path.display(), "file is unreadable or fails its checksum; check the disk");
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::divergence::Superseded;

    /// Later versions must read this text.
    const STORED: &str = r#"{"directory":7,"origin":"forced","has_served":true,"had_force_flag":true,"lineage":{"head":9,"founding":"000000000000000100000000000000ff","ancestors":[{"founding":null,"index":5}],"base":null,"terms":[{"term":2,"first":4,"last":9,"is_whole":true,"command":[5,77]}],"checksums":{}},"members":[{"id":1,"peerURLs":["http://a:1"]}],"former":[],"forced_at":[],"size_before_force":3}"#;

    #[test]
    fn any_damage_is_noticed_and_never_lifts_a_stop() {
        let dir = tempfile::tempdir().unwrap();
        let (disk, layout) = (Disk::default(), Layout::new(dir.path(), None));
        disk.create_dir(&layout.member).unwrap();
        let history: History = serde_json::from_str(STORED).unwrap();
        history.store(&disk, &layout).unwrap();
        assert_eq!(History::load(&layout).unwrap(), Some(history));
        let intact = std::fs::read(layout.history()).unwrap();
        let written = STORED.replace(r#"force":3}"#, r#"force":3,"alone_until":0}"#);
        assert!(intact.starts_with(written.as_bytes()));
        for at in 0..intact.len() - 1 {
            let mut damaged = intact.clone();
            damaged[at] ^= 1;
            std::fs::write(layout.history(), &damaged).unwrap();
            assert_eq!(History::load(&layout).unwrap(), None, "byte {at}");
        }
        std::fs::write(layout.superseded(), "").unwrap();
        assert_eq!(Superseded::load(&layout).unwrap(), Some(Superseded::default()));
    }
}
