//! The description of two histories that have met, and the files through which an operator sees them and keeps one.
//!
//! The tool uses the data directory instead of the API, because a member may have stopped, and the two sides can have
//! different passwords.

use super::choice::{Choice, Choices, HistoryId};
use super::file::{self, load};
use super::profile::{Origin, Profile};
use crate::Error;
use crate::files::error::At;
use crate::files::{self, Disk, Layout};
use crate::founding::{Record, Stage};
use serde::{Deserialize, Serialize};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;

/// A member and the other histories that it has met: the file `member/rivals`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Rivals {
    /// Time of the observation, in milliseconds since 1970.
    pub at_ms: u64,
    /// The history of the member, and then the others. Empty if an earlier version has yielded.
    pub sides: Vec<Side>,
    /// Whether the member has yielded.
    pub has_yielded: bool,
    /// The choice that keeps the first side.
    kept: Option<Kept>,
}

/// One history, as far as its members have responded.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Side {
    /// The members that have responded, each as `name=URL`.
    pub members: Vec<String>,
    /// Number of voters in its list.
    pub voters: usize,
    /// The way in which it began, as a word for the operator.
    pub origin: String,
    /// Whether it has a leader.
    pub has_leader: bool,
    /// Revision of its store.
    pub revision: Option<i64>,
    /// Time of its last write, if one of these members has run since.
    pub written_at_ms: Option<u64>,
    /// Connections of clients at these members.
    pub clients: Option<u64>,
    /// Whether these members stop when another side is kept. etcd and earlier versions do not.
    pub follows_choice: bool,
}

/// The file `member/kept`, which the tool writes and the member reads.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Kept {
    history: HistoryId,
    pub(crate) choices: Choices,
    /// The peer URLs of the dropped members. Some of them share no address with this cluster, and must be called.
    pub(crate) urls: Vec<String>,
    pub(crate) at_ms: u64,
    /// Whether the member has yet to raise the revision above those that clients have seen on the other side.
    #[serde(default)]
    pub(crate) awaits_raise: bool,
}

/// The record of a member that has yielded to another history. Without it, the member would serve again whenever it
/// restarts while the other history is unreachable.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Superseded {
    /// Number of the data directory; `None` if the file is damaged.
    pub(crate) directory: Option<u64>,
    /// Peer URLs at which the other history has responded.
    pub(crate) urls: Vec<String>,
    /// Missing in the file of an earlier version.
    pub(crate) rivals: Option<Rivals>,
}

impl Superseded {
    pub(crate) fn load(layout: &Layout) -> files::Result<Option<Superseded>> {
        Ok(load(&layout.superseded())?.map(Option::unwrap_or_default))
    }
}

impl Kept {
    /// Reads the choice for the history with this record.
    pub(crate) fn load(layout: &Layout, record: &Record) -> files::Result<Option<Kept>> {
        let kept: Option<Kept> = load(&layout.kept())?.flatten();
        Ok(kept.filter(|kept| kept.history == HistoryId::of(record)))
    }

    pub(crate) fn store(&self, disk: &Disk, layout: &Layout) -> files::Result<()> {
        let (path, owner) = (layout.kept(), layout.member.metadata().at(&layout.member)?);
        let text = file::encode(self).at(&path)?;
        let unfinished = disk.write_unfinished(&path, |out| {
            // The member must be able to read the file after `sudo`.
            if out.get_ref().metadata()?.uid() != owner.uid() {
                fchown(out.get_ref(), Some(owner.uid()), Some(owner.gid()))?;
            }
            out.write_all(text.as_bytes())
        })?;
        disk.rename(&unfinished, &path)
    }
}

impl Rivals {
    /// Groups profiles by their histories.
    pub(crate) fn new<'a>(at_ms: u64, own: &'a Profile, others: impl Iterator<Item = &'a Profile>) -> Rivals {
        let (others, mut groups) = (Vec::from_iter(others), vec![vec![own]]);
        for &other in &others {
            match groups.iter_mut().find(|group| !group[0].is_foreign_to(other)) {
                Some(group)
                    if group
                        .iter()
                        .any(|known| known.record().member == other.record().member) => {}
                Some(group) => group.push(other),
                None => groups.push(vec![other]),
            }
        }
        let mut kept = Kept {
            history: own.history_id(),
            choices: Choices::default(),
            urls: Vec::new(),
            at_ms,
            awaits_raise: false,
        };
        // Founders that have not agreed on an ID yet cannot be told from those of a later restore.
        // A member can have two profiles, of which only the newer has its choice.
        for other in others
            .iter()
            .filter(|other| own.is_foreign_to(other) && other.record().stage != Stage::New)
        {
            let round = other.round_against(own).saturating_add(1);
            kept.choices.merge(&Choices(vec![Choice {
                dropped: other.history_id(),
                round,
            }]));
            kept.urls.extend(
                other
                    .peers()
                    .flat_map(|member| &member.peer_urls)
                    .chain(other.advertised())
                    .cloned(),
            );
        }
        kept.urls.sort();
        kept.urls.dedup();
        let sides = groups.iter().map(|group| Side::of(at_ms, group)).collect();
        Rivals {
            at_ms,
            sides,
            has_yielded: false,
            kept: Some(kept),
        }
    }

    /// Reads what a running or stopped member has recorded last. `None` if it knows of no other history.
    pub fn load(data_dir: &Path) -> Result<Option<Rivals>, Error> {
        let layout = Layout::new(data_dir, None);
        std::fs::read_dir(&layout.member).at(&layout.member)?;
        let Some(superseded) = Superseded::load(&layout)? else {
            return Ok(load(&layout.rivals())?.flatten());
        };
        Ok(Some(Rivals {
            has_yielded: true,
            ..superseded.rivals.unwrap_or_default()
        }))
    }
}

impl Side {
    fn of(at_ms: u64, members: &[&Profile]) -> Side {
        let usages = || members.iter().filter_map(|member| member.details.as_ref()?.usage);
        let describe = |member: &&Profile| {
            let entry = member.own_entry();
            let url = member
                .advertised()
                .first()
                .or(entry.and_then(|entry| entry.peer_urls.first()));
            format!(
                "{}={}",
                entry.map_or("", |entry| &entry.name),
                url.map_or("", |url| url)
            )
        };
        let origin = |member: &&Profile| match member.origin() {
            _ if member.promoted().is_some() => Some("promoted"),
            Origin::Empty => Some("bootstrapped"),
            Origin::Backup | Origin::Restored => Some("restored"),
            Origin::Forced => Some("forced"),
            Origin::Joined | Origin::Admitted | Origin::Unknown => None,
        };
        let mut described: Vec<String> = members.iter().map(describe).collect();
        described.sort();
        Side {
            members: described,
            voters: members
                .iter()
                .map(|member| member.voters().count())
                .max()
                .unwrap_or(0),
            origin: members.iter().find_map(origin).unwrap_or("unknown").to_owned(),
            has_leader: members.iter().any(|member| member.has_leader()),
            revision: usages().map(|usage| usage.revision).max(),
            written_at_ms: usages()
                .filter_map(|usage| at_ms.checked_sub(usage.write_age_ms?))
                .max(),
            clients: usages().map(|usage| usage.clients).reduce(u64::saturating_add),
            follows_choice: members
                .iter()
                .all(|member| member.sends_findings() && member.record().stage != Stage::New),
        }
    }
}

/// Keeps the history of a running or stopped member instead of those that it has met, and lets it start again if it has
/// yielded. Returns the sides of that choice. `now_ms` is the time of day.
pub fn keep_history(data_dir: &Path, now_ms: u64) -> Result<Option<Rivals>, Error> {
    let (disk, layout) = (Disk::default(), Layout::new(data_dir, None));
    let Some(rivals) = Rivals::load(data_dir)? else {
        return Ok(None);
    };
    if let Some(kept) = rivals.kept.clone() {
        Kept {
            at_ms: now_ms,
            awaits_raise: true,
            ..kept
        }
        .store(&disk, &layout)?;
    }
    disk.remove_file(&layout.superseded())?;
    disk.sync_dir(&layout.member)?;
    Ok(Some(rivals))
}
