//! Reads the state of a data directory for the plan, and writes the identity with which a member starts.

use crate::data_dir::open::State;
use crate::data_dir::{DataDir, Identity, Options, Staging, StoreOpener, placeholder};
use crate::divergence::{
    Descent, History, Kept, Origin, Profile, Promotion, Superseded, load, load_hints, overlap, unnamed,
};
use crate::files::disk::open_existing;
use crate::files::error::{At, REJOIN, fail, unreadable_log};
use crate::files::{Disk, Error, Layout, Result};
use crate::founding::{self, FoundingId, Record, Stage, Start};
use crate::plan::{Directory, Empty, Entry, Stored};
use crate::{Cause, Settings, repair};
use model::{ClusterId, MemberId};
use state_machine::lineage::{Branch, Lineage};
use std::path::Path;
use wal::{Metadata, Wal};

/// Foundings that a lineage names as its ancestors.
const ANCESTORS_MAX: usize = 16;

/// A log with records.
pub(crate) struct Logged {
    pub(crate) identity: Identity,
    /// Whether it has entries of a leader. The initial members are added in term 1, before the first election.
    has_entries: bool,
    pub(super) last_index: u64,
    pub(super) last_term: u64,
}

/// Reads a log without changing it. Returns `None` if there is no log, or an empty one.
pub(crate) fn read_log(dir: &Path) -> Result<Option<Logged>> {
    read_log_since(dir, 0)
}

/// Like [`read_log`], but also fails if the log has lost synced entries and now ends before `alone_until`.
fn read_log_since(dir: &Path, alone_until: u64) -> Result<Option<Logged>> {
    let failed = |error: wal::Error| match error {
        wal::Error::Locked { path } => Error::InUse(path.into()),
        error => unreadable_log(dir, &error),
    };
    let log = match Wal::exists(dir).map_err(failed)? {
        true => Wal::read(dir).map_err(failed)?,
        false => None,
    };
    if let Some(log) = &log
        && let Some(reason) =
            repair::lost_history(&wal::Disk::open(dir).at(dir)?, log, alone_until).map_err(failed)?
    {
        fail!(Cause::Damage;
            "the raft log in {} is corrupt: {reason}. Nothing was changed. To rebuild this member from the \
             others, {REJOIN}. If there is no other member, restore it from a backup",
            dir.display()
        );
    }
    let Some(log) = log.filter(|log| !raft_engine::is_uninitialized(log)) else {
        return Ok(None);
    };
    let Some(Metadata { member, cluster }) = Metadata::decode(&log.metadata) else {
        fail!("cannot decode the member ID in the raft log in {}", dir.display());
    };
    let (last_index, last_term) = log
        .entries
        .last()
        .map_or((log.marker.index, log.marker.term), |entry| {
            (entry.index, entry.term)
        });
    Ok(Some(Logged {
        identity: Identity {
            member: MemberId(member),
            cluster: ClusterId(cluster),
        },
        has_entries: last_term > 1,
        last_index,
        last_term,
    }))
}

/// Locks the data directory, and finds out whether it belongs to etcd.
pub(crate) fn open(settings: &Settings, disk: &Disk, open_store: StoreOpener) -> Result<DataDir> {
    DataDir::open(Options {
        data_dir: &settings.data_dir,
        wal_dir: settings.wal_dir.as_deref(),
        open_store,
        disk: disk.clone(),
    })
}

/// Returns whether a repair has begun.
pub(crate) fn is_damaged(settings: &Settings) -> repair::Result<bool> {
    Ok(repair::Record::load(&settings.data_dir)?.is_some_and(|record| record.is_pending()))
}

/// Reads a directory that is not damaged, after completing an interrupted restore. `random` becomes the number of the
/// directory if it has none.
pub(crate) fn inspect(
    settings: &Settings,
    disk: &Disk,
    open_store: StoreOpener,
    process: u64,
    random: u64,
) -> Result<(Directory, DataDir)> {
    let layout = settings.layout();
    let is_blank = Staging::recover(&settings.data_dir, &layout.wal, disk.clone())?;
    let locked = open(settings, disk, open_store)?;
    let (record, history) = (founding::file::load(&settings.data_dir), History::load(&layout)?);
    // An operator who forces this member wants it to be the only voter.
    let is_forced = |history: &History| settings.force_new_cluster && !history.has_old_force_flag(settings);
    let alone_until = history
        .as_ref()
        .filter(|history| !is_forced(history))
        .map_or(0, |history| history.alone_until);
    let Some(log) = read_log_since(&layout.wal, alone_until)? else {
        let empty = inspect_empty(settings, is_blank, record.ok().flatten(), history)?;
        return Ok((Directory::Empty(empty), locked));
    };
    let rebuilt = history
        .as_ref()
        .and_then(|history| rebuild_record(history, log.identity));
    let stored = match record {
        Err(error) if rebuilt.is_some() => {
            tracing::warn!(%error, path = %layout.founding().display(), "rebuilding a damaged file; check the disk");
            rebuilt
        }
        // A restored log has no entries, and the history beside it is that of its predecessor.
        Ok(None) if rebuilt.is_some() && log.has_entries => {
            tracing::warn!(path = %layout.founding().display(), "rebuilding a missing file");
            rebuilt
        }
        Err(error) if !history.as_ref().map_or(settings.force_new_cluster, is_forced) => fail!(
            "cannot read {}: {error}. To rebuild this member, {REJOIN}. To continue from its data instead, run \
             `quorateutl member force`",
            layout.founding().display()
        ),
        record => record.ok().flatten(),
    };
    let default_log = Layout::new(&settings.data_dir, None).wal;
    let is_restored = matches!(locked.state, State::Quorate(None)) && stored.is_none();
    if is_restored
        && log.has_entries
        && default_log != layout.wal
        && read_log(&default_log)?.is_some_and(|log| !log.has_entries)
    {
        fail!(
            "{} has the raft log of another member than the one restored in {}; move it aside, and restore again with --wal-dir",
            layout.wal.display(),
            layout.member.display()
        );
    }
    let (ids, has_history) = ((log.identity.cluster.0, log.identity.member.0), log.has_entries);
    let record = Record::at_start(stored.clone(), ids, Start::Restart { has_history }, random);
    let history = history.filter(|history| history.directory == record.directory);
    let has_lost_history = history.is_none() && log.has_entries && stored.as_ref() == Some(&record);
    let mut history = history.unwrap_or_else(|| History {
        directory: record.directory,
        origin: match record.stage {
            Stage::New if stored.is_some_and(|stored| stored == record && stored.is_empty()) => Origin::Empty,
            Stage::New => Origin::Restored,
            Stage::Unidentified | Stage::Identified(_) => Origin::Unknown,
        },
        has_served: record.stage != Stage::New,
        ..History::default()
    });
    if history.lineage.head > log.last_index {
        // Entries can be applied before the local log has them. The files must not claim more than the log proves.
        (history.lineage.head, history.lineage.terms) = Default::default();
    }
    let superseded = Superseded::load(&layout)?;
    let kept = Kept::load(&layout, &record)?;
    let mut stored = Stored {
        absences: load(&layout.absences())?.flatten().unwrap_or_default(),
        promotion: Promotion::read(&layout)?.filter(|promotion| promotion.belongs_to(&record)),
        superseded: superseded.filter(|superseded| {
            superseded
                .directory
                .is_none_or(|number| number == record.directory)
        }),
        profile: with_listed_peers(
            settings,
            Profile::of_files(record, &history, process, &settings.peer_urls),
        ),
        history,
        has_lost_history,
        etcd_peers: locked
            .etcd_members()?
            .map(|known| known.peers().cloned().collect()),
        has_entries: log.has_entries,
        last_index: log.last_index,
        last_term: log.last_term,
    };
    stored.keep(kept);
    Ok((Directory::Stored(Box::new(stored)), locked))
}

/// Reads a directory whose log has no records.
fn inspect_empty(
    settings: &Settings,
    is_blank: bool,
    record: Option<Record>,
    history: Option<History>,
) -> Result<Empty> {
    let layout = settings.layout();
    // A start as a new member would replace the record that the log belongs to.
    if record.as_ref().is_some_and(|record| record.has_history) && layout.store().exists() {
        fail!(
            "{} has a store, but {} has no raft log; mount the log's disk, or restore from a backup. To rebuild this \
             member from the others, {REJOIN}",
            settings.data_dir.display(),
            layout.wal.display()
        );
    }
    let has_log = Wal::exists(&layout.wal).at(&layout.wal)?;
    let joined = record.filter(|record| has_log && record.stage != Stage::New && !record.has_history);
    let mut hints = load_hints(&layout)?;
    if let (Some(history), Some(_)) = (history, &joined) {
        hints.extend(history.members.into_iter().flat_map(|member| member.peer_urls));
    }
    Ok(Empty {
        is_blank,
        joined: joined.map(Box::new),
        hints,
    })
}

/// Returns the record of the founding that `history` names. The member learns the directories of its peers again.
fn rebuild_record(history: &History, own: Identity) -> Option<Record> {
    let start = Start::Force(FoundingId(
        history.lineage.founding.filter(|_| history.has_served)?,
    ));
    let record = Record::at_start(None, (own.cluster.0, own.member.0), start, history.directory);
    Some(Record {
        has_history: true,
        ..record
    })
}

/// Adds the members of the flags to a profile without any, as that of a directory of etcd or an earlier version.
fn with_listed_peers(settings: &Settings, mut profile: Profile) -> Profile {
    if profile.members.is_empty() {
        let (own, listed) = (profile.record().member, settings.listed());
        let listed = listed.into_iter().flat_map(|listed| listed.members);
        let id = |name: &String| if *name == settings.name { own } else { 0 };
        profile.members = listed.map(|(name, urls)| unnamed(id(&name), urls)).collect();
    }
    profile
}

/// Returns the record and the history with which a member enters its cluster. `random` is new. `has_force_flag` is
/// false if only a request has set `settings.force_new_cluster`, because a request spends no later flag.
pub(crate) fn identity(
    settings: &Settings,
    has_force_flag: bool,
    directory: &Directory,
    entry: &Entry,
    random: u128,
) -> Option<(Record, History)> {
    let number = random as u64 ^ (random >> 64) as u64;
    let (record, history) = match (entry, directory) {
        (Entry::Restart, Directory::Stored(stored)) => {
            (stored.profile.record().clone(), stored.history.clone())
        }
        // The founding continues, and the node completes the forced recovery.
        (Entry::Force, Directory::Stored(stored)) if stored.has_forced_founding(settings) => {
            (stored.profile.record().clone(), stored.history.clone())
        }
        (Entry::Force, Directory::Stored(stored)) => forced(settings, stored, random),
        (Entry::Promote, Directory::Stored(stored)) => promoted(settings, stored, stored.promotion.as_ref()?),
        (Entry::Follow(promoted), Directory::Stored(stored)) => following(stored, promoted),
        (Entry::Found(founder), _) => {
            let ids = (founder.cluster.id().0, founder.own.0);
            let history = History {
                origin: Origin::Empty,
                members: founder.cluster.members().cloned().collect(),
                ..History::default()
            };
            (Record::at_start(None, ids, Start::Found, number), history)
        }
        (
            Entry::Join {
                own, origin, running, ..
            },
            Directory::Empty(empty),
        ) => {
            let ids = (running.record().cluster, own.0);
            let resumed = empty
                .joined
                .as_ref()
                .filter(|joined| (joined.cluster, joined.member) == ids);
            let number = resumed.map_or(number, |record| record.directory);
            let mut history = History {
                origin: *origin,
                members: running.members.clone(),
                ..History::default()
            };
            history.lineage.ancestors = running
                .lineage()
                .map(|lineage| lineage.ancestors.clone())
                .unwrap_or_default();
            history.promoted = running.promoted().cloned();
            history.descent = running.descent().cloned().unwrap_or_default();
            history.choices = running
                .details
                .as_ref()
                .map(|details| details.choices.clone())
                .unwrap_or_default();
            (
                Record::at_start(None, ids, Start::Join(Some(running.record())), number),
                history,
            )
        }
        _ => return None,
    };
    let mut history = History {
        directory: record.directory,
        had_force_flag: has_force_flag,
        ..history
    };
    if settings.force_new_cluster {
        history.forced_at.clone_from(&settings.peer_urls);
    }
    Some((record, history))
}

fn forced(settings: &Settings, stored: &Stored, random: u128) -> (Record, History) {
    let (own, before) = (&stored.profile, stored.profile.record());
    let start = Start::Force(FoundingId(random));
    // With the same number, a crash between the two files leaves a history that still counts.
    let number = before.directory;
    let record = Record::at_start(
        Some(before.clone()),
        (before.cluster, before.member),
        start,
        number,
    );
    let mut lineage = Lineage::default();
    let earlier = &stored.history.lineage.ancestors;
    lineage.ancestors = earlier[earlier.len().saturating_sub(ANCESTORS_MAX - 1)..].to_vec();
    lineage.ancestors.push(Branch {
        founding: before.stage.id().map(|id| id.0),
        index: stored.last_index,
    });
    // A copy at another address, such as on a test machine, has nothing to do with the other machines.
    let is_in_place = own
        .own_entry()
        .is_some_and(|entry| overlap(&entry.peer_urls, &settings.peer_urls));
    let others = own.members.iter().filter(|member| member.id.0 != before.member);
    let former = others.chain(&stored.history.former).filter(|_| is_in_place);
    let replaced = [&before.stage]
        .into_iter()
        .chain(&stored.history.descent.replaced);
    let history = History {
        descent: Descent {
            restored_from: stored.history.descent.restored_from.clone(),
            replaced: replaced
                .copied()
                .filter(|_| is_in_place)
                .take(ANCESTORS_MAX)
                .collect(),
            promoted_with: None,
        },
        choices: if is_in_place {
            stored.history.choices.clone()
        } else {
            Default::default()
        },
        origin: Origin::Forced,
        lineage,
        members: own.own_entry().into_iter().cloned().collect(),
        former: former.cloned().collect(),
        forced_at: settings.peer_urls.clone(),
        size_before_force: own.members.len().max(stored.history.size_before_force),
        ..History::default()
    };
    (record, history)
}

/// Like [`forced`], but keeps the other replicas. An interrupted start may have stored the history, or both files.
fn promoted(settings: &Settings, stored: &Stored, promotion: &Promotion) -> (Record, History) {
    let before = stored.profile.record();
    if before.stage != promotion.from {
        return (before.clone(), stored.history.clone());
    }
    let (record, mut history) = forced(settings, stored, promotion.founding.0);
    let branch = |history: &History| history.lineage.ancestors.last().map(|branch| branch.founding);
    if stored.history.origin == Origin::Forced
        && stored.history.promoted.is_some()
        && branch(&stored.history) == branch(&history)
    {
        return (record, stored.history.clone());
    }
    let kept = history
        .former
        .extract_if(.., |member| promotion.replicas.contains(&member.id.0));
    history.members.extend(kept);
    history.promoted = Some(promotion.replicas.clone());
    (record, history)
}

/// Returns the identity of a replica that enters the founding of a promoted one, and keeps its log and its store.
fn following(stored: &Stored, promoted: &Profile) -> (Record, History) {
    let before = stored.profile.record();
    let (ids, start) = (
        (before.cluster, before.member),
        Start::Join(Some(promoted.record())),
    );
    let record = Record {
        has_history: true,
        ..Record::at_start(None, ids, start, before.directory)
    };
    let mut history = History {
        origin: Origin::Joined,
        members: promoted.members.clone(),
        promoted: promoted.promoted().cloned(),
        descent: promoted.descent().cloned().unwrap_or_default(),
        ..History::default()
    };
    history.lineage.ancestors = promoted
        .lineage()
        .map(|lineage| lineage.ancestors.clone())
        .unwrap_or_default();
    (record, history)
}

/// Removes a log without records that an interrupted start has left under another identity.
pub(crate) fn remove_empty_log(settings: &Settings, disk: &Disk, identity: Identity) -> Result<()> {
    let dir = settings.layout().wal;
    if !Wal::exists(&dir).at(&dir)? {
        return Ok(());
    }
    let locked = wal::Disk::open(&dir).at(&dir)?;
    let Some(log) = Wal::inspect(&locked).at(&dir)? else {
        return Ok(());
    };
    let owner = Metadata::decode(&log.recovered.metadata).map(|metadata| (metadata.member, metadata.cluster));
    if raft_engine::is_uninitialized(&log.recovered) && owner != Some((identity.member.0, identity.cluster.0))
    {
        // The placeholder or the marker names the owner of the log, and a later start would then miss that log.
        let layout = settings.layout();
        let database = open_existing(&layout.database())?;
        if let Some(file) = &database
            && !snapshot::is_placeholder(file).at(&layout.database())?
        {
            return Ok(());
        }
        if database.is_some() || layout.marker().exists() {
            placeholder::replace(disk, &layout, None)?;
        }
        log.files
            .iter()
            .try_for_each(|name| disk.remove_file(&dir.join(name)))?;
        disk.sync_dir(&dir)?;
    }
    Ok(())
}

/// Makes the record and the history durable, and removes the files that no longer apply. The history goes first: it counts
/// only beside the record with its number.
pub(crate) fn store(settings: &Settings, disk: &Disk, record: &Record, history: &History) -> Result<()> {
    assert_eq!(
        history.directory, record.directory,
        "the next start would discard this history"
    );
    let layout = settings.layout();
    if History::load(&layout)?.as_ref() != Some(history) {
        history.store(disk, &layout)?;
    }
    if founding::file::load(&settings.data_dir).ok().flatten().as_ref() != Some(record) {
        founding::file::store(disk, &layout, record)?;
    }
    disk.remove_file(&layout.superseded())?;
    disk.remove_file(&layout.rivals())?;
    // Until the log has entries, the next start is one without data.
    if record.has_history {
        disk.remove_file(&layout.peers())?;
    }
    Ok(())
}
