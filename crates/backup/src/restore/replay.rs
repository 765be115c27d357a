//! A temporary store: a base snapshot, and then log entries, as a member applies them.

use crate::restore::continuity::{Head, link_after};
use crate::restore::member_store::{move_store, replace_cluster};
use crate::restore::{Context, Error, Event, MemberStoreBug, RestoreBug, Result, UsersBug};
use crate::{Entry, KvHash, Object, Point, SnapshotName, Target, Timeline};
use model::{ClusterId, LogIndex, MemberId, Term};
use snapshot::{BboltReader, Restored, Steps};
use state_machine::{Client, StateMachine};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::{Backend, Batch, ColumnFamily, Snapshot};
use support::seeded_bugs::seeded_bug;
use tempfile::TempDir;

/// Entries that are applied in one batch.
const BATCH_ENTRIES: u64 = 1000;
/// Compacted history that is worth a flush, which its purge needs.
const FLUSH_OBSOLETE_BYTES: u64 = 64 << 20;
/// Name of the store in the temporary directory.
const STORE: &str = "store";

/// A restored state. Its files are removed when it is dropped.
pub struct Replay {
    machine: StateMachine,
    backend: Arc<dyn Backend>,
    timeline: Timeline,
    version: String,
    time_ms: u64,
    /// Checksum of the log at the last applied entry, if it is known.
    link: Option<u32>,
    /// The state that the users are from, if it is another one.
    users_from: Option<(Timeline, Point)>,
    /// A checksum of those users, if they differ from this state's own.
    users_checksum: Option<u32>,
    /// Declared after the store, which must be closed first.
    dir: TempDir,
}

impl Replay {
    /// Restores a base snapshot. Also returns the hash of the keys that the member recorded.
    pub(crate) fn begin(
        context: &Context<'_>,
        timeline: Timeline,
        snapshot: &SnapshotName,
    ) -> Result<(Replay, Option<KvHash>)> {
        (context.report)(Event::Snapshot(timeline, *snapshot));
        let local = |error| Error::local(context.dir, error);
        let damaged = |reason: String| Error::Damaged {
            object: Object::Snapshot(timeline, *snapshot).path(),
            reason,
        };
        let unreadable = |error: snapshot::Error| match error {
            snapshot::Error::NoDatabase | snapshot::Error::Database(_) => damaged(error.to_string()),
            error => Error::store(&error),
        };
        // The directory will have all keys and password hashes.
        let dir = tempfile::Builder::new()
            .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700))
            .tempdir_in(context.dir)
            .map_err(local)?;
        let path = dir.path().join("snapshot.db");
        let mut file = BufWriter::new(File::create_new(&path).map_err(local)?);
        let read = {
            let progress = (context.progress)("downloading");
            let reader = context.reader;
            reader.linked_snapshot(timeline, snapshot, &mut file, &progress)
        };
        let read = read.map_err(|error| match error {
            crate::Error::Io(error) => local(error),
            error => error.into(),
        })?;
        file.flush().map_err(local)?;
        drop(file);

        let database = BboltReader::open(&path).map_err(unreadable)?;
        let database = database.with_progress((context.progress)("loading"));
        let (index, _) = database.applied().map_err(unreadable)?;
        if index.0 != snapshot.index {
            return Err(damaged(format!("it ends at entry {index}, not as its name says")));
        }
        let backend = (context.open_store)(&dir.path().join(STORE)).map_err(|error| Error::store(&error))?;
        database.import_data_dir(backend.clone()).map_err(unreadable)?;
        let version = database.storage_version().map_err(unreadable)?;
        drop(database);
        std::fs::remove_file(&path).map_err(local)?;
        let tokens =
            state_machine::auth::Tokens::open("", Duration::ZERO).map_err(|error| Error::store(&error))?;
        let options = state_machine::Options {
            cluster: ClusterId(timeline.cluster),
            quota_bytes: None,
            mvcc: mvcc::Options::default(),
            lease: lease::Options::default(),
            tokens: Arc::new(tokens),
            // The restored cluster gets new members.
            learners_max: usize::MAX,
        };
        let replay = Replay {
            machine: StateMachine::open(backend.clone(), options)?.with_bounded_memory(),
            backend,
            timeline,
            version: version.unwrap_or_default(),
            time_ms: snapshot.time_ms,
            link: read.link,
            users_from: None,
            users_checksum: None,
            dir,
        };
        Ok((replay, read.content))
    }

    /// Returns the timeline of the state.
    pub fn timeline(&self) -> Timeline {
        self.timeline
    }

    /// Returns the index of the last applied entry.
    pub fn applied(&self) -> u64 {
        self.machine.applied().index.0
    }

    pub(crate) fn head(&self) -> Head {
        Head {
            index: self.applied(),
            term: self.machine.applied().term.0,
            link: self.link,
        }
    }

    /// Returns the newest revision.
    pub fn revision(&self) -> i64 {
        self.machine.revision().0
    }

    /// Returns the time of the last applied entry or of the snapshot, in milliseconds since 1970.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Returns index, revision and time.
    pub fn point(&self) -> Point {
        Point {
            index: self.applied(),
            revision: self.revision(),
            time_ms: self.time_ms,
        }
    }

    /// Returns the keys.
    pub fn view(&self) -> Arc<mvcc::View> {
        self.machine.applied_state().store.view()
    }

    /// Applies and commits the entries up to `target` and the index `last`. Returns whether one was beyond these.
    ///
    /// After [`Error::UnknownEntry`], the state is that before the entry.
    pub(crate) fn apply(&mut self, entries: &[Entry], target: Target, last: u64) -> Result<bool> {
        let result = self.apply_uncommitted(entries, target, last);
        if matches!(result, Ok(_) | Err(Error::UnknownEntry(_))) {
            self.machine.commit()?;
            self.finish_compaction().map_err(|error| Error::store(&error))?;
        }
        result
    }

    /// Removes the compacted history, as the members have. Hours of it would exceed the quota of the restored cluster.
    #[seeded_bug(MemberStoreBug::CompactedHistoryRemains, return Ok(()))]
    fn finish_compaction(&self) -> mvcc::Result<()> {
        let store = &self.machine.applied_state().store;
        while store.compaction_step(BATCH_ENTRIES as usize)? != mvcc::Progress::Idle {}
        // Only a purge frees the disk. One that has to wait continues after the next batch.
        let mut purge = store.purge_step()?;
        while purge == mvcc::PurgeProgress::More {
            purge = store.purge_step()?;
        }
        if let mvcc::PurgeProgress::NeedsFlush { obsolete_bytes } = purge
            && obsolete_bytes >= FLUSH_OBSOLETE_BYTES
        {
            self.backend.flush()?;
        }
        store.reset_allocated_size()
    }

    #[seeded_bug(RestoreBug::StopsBeforeTime, entry.time_ms > time_ms => entry.time_ms >= time_ms)]
    #[seeded_bug(RestoreBug::SkipsUnknownEntry, return Err(..) => self.machine.skip(index, term)?)]
    fn apply_uncommitted(&mut self, entries: &[Entry], target: Target, last: u64) -> Result<bool> {
        let applied = self.applied();
        for entry in entries.iter().filter(|entry| entry.index > applied) {
            let is_beyond = match target {
                Target::Latest => false,
                Target::Time(time_ms) => entry.time_ms > time_ms,
                Target::Revision(revision) => self.revision() >= revision,
            };
            if is_beyond || entry.index > last {
                return Ok(true);
            }
            let (index, term) = (LogIndex(entry.index), Term(entry.term));
            let command = entry
                .command
                .clone()
                .map(|data| state_machine::decode_entry(index, data));
            match command.transpose().map(Option::flatten) {
                Ok(Some(command)) => drop(self.machine.apply(index, term, &command, Client::None)?),
                Ok(None) => self.machine.skip(index, term)?,
                Err(_) => return Err(Error::UnknownEntry(entry.index)),
            }
            self.time_ms = self.time_ms.max(entry.time_ms);
            self.link = link_after(self.link, entry);
            if entry.index.is_multiple_of(BATCH_ENTRIES) || self.machine.is_full() {
                self.machine.commit()?;
            }
        }
        Ok(false)
    }

    /// Replaces the rows of the auth column family by those of the state `from`.
    #[seeded_bug(UsersBug::DeletedUserStays, batch.delete(..) => ())]
    pub(crate) fn replace_users(&mut self, from: (Timeline, Point), rows: AuthRows) -> Result<()> {
        self.users_from = Some(from);
        let old = read_auth_rows(self.view().snapshot().as_ref())?;
        if old == rows {
            return Ok(());
        }
        let (mut batch, mut checksum) = (Batch::new(), 0);
        for (key, _) in old {
            batch.delete(ColumnFamily::Auth, key);
        }
        for (key, value) in rows {
            checksum = crc32c::crc32c_append(crc32c::crc32c_append(checksum, &key), &value);
            batch.put(ColumnFamily::Auth, key, value);
        }
        self.users_checksum = Some(checksum);
        self.backend.write(batch).map_err(|error| Error::store(&error))?;
        Ok(self.machine.restore(self.backend.clone())?)
    }

    /// Returns the state that the users are from.
    pub fn users_from(&self) -> Point {
        self.users_from.map_or_else(|| self.point(), |(_, point)| point)
    }

    /// Returns whether the users are from this cluster, but from before it reached this auth revision.
    pub fn has_older_users_than(&self, cluster: ClusterId, auth_revision: u64) -> bool {
        let timeline = self.users_from.map_or(self.timeline, |(timeline, _)| timeline);
        timeline.cluster == cluster.0 && self.machine.applied_state().auth().revision() < auth_revision
    }

    /// Returns a checksum of the users, unless they are those that the log up to [`Replay::applied`] gives.
    pub fn users_checksum(&self) -> Option<u32> {
        self.users_checksum
    }

    /// Computes the hash of the keys.
    pub fn hash(&self) -> Result<KvHash> {
        let hash = self.view().hash_kv().map_err(|error| Error::store(&error))?;
        Ok(KvHash {
            hash: hash.hash,
            compact_revision: hash.compact_revision.0,
            revision: hash.hash_revision.0,
        })
    }

    /// Returns the members in the base snapshot.
    pub fn members(&self) -> Vec<MemberId> {
        self.machine.cluster().members().map(|member| member.id).collect()
    }

    /// Returns the members that were removed before the base snapshot.
    pub fn removed_members(&self) -> Vec<MemberId> {
        self.machine.cluster().removed().collect()
    }

    /// Leaves the same store at `path` as [`BboltReader::restore`] makes of the file of [`Replay::write`]. No
    /// [view](Replay::view) may remain. The caller syncs the parent of `path`.
    pub fn into_store(self, path: &Path, bump: u64, rows: Batch) -> Result<Restored> {
        drop(self.machine);
        let restored = replace_cluster(self.backend, bump, rows).map_err(|error| Error::store(&error))?;
        move_store(&self.dir.path().join(STORE), path).map_err(|error| Error::local(path, error))?;
        Ok(restored)
    }

    /// Writes the state as a snapshot file, which etcd can read. `file` must be empty, and open for reading too.
    pub fn write(&self, file: &mut File, progress: Steps) -> Result<()> {
        let (applied, view) = (self.machine.applied(), self.view());
        let source = snapshot::Source {
            view: &view,
            applied: (applied.index, applied.term),
            configuration: &applied.configuration,
            version: &self.version,
        };
        let mut write = || {
            let measuring = progress("measuring");
            let layout = snapshot::compute_layout(&source)?;
            drop(measuring);
            snapshot::write_with_progress(&source, layout, file, &progress("writing"))?;
            snapshot::append_hash(file, &progress("hashing"))?;
            let _syncing = progress("syncing");
            Ok::<_, snapshot::Error>(file.sync_all()?)
        };
        write().map_err(|error| Error::store(&error))
    }
}

/// The keys and values of the auth column family.
pub(crate) type AuthRows = Vec<(Vec<u8>, Vec<u8>)>;

pub(crate) fn read_auth_rows(snapshot: &dyn Snapshot) -> Result<AuthRows> {
    let read = || {
        let mut rows = AuthRows::new();
        let mut cursor = snapshot.scan(ColumnFamily::Auth, (Bound::Unbounded, Bound::Unbounded))?;
        while let Some((key, value)) = cursor.next()? {
            rows.push((key.to_vec(), value.to_vec()));
        }
        Ok::<_, storage::Error>(rows)
    };
    read().map_err(|error| Error::store(&error))
}
