//! The store and the log of a member that founds a cluster from a snapshot.

use crate::data_dir::voters::configuration_of;
use crate::files::error::At;
use crate::files::{Error, Result};
use model::{LogIndex, MemberId, Revision, Term};
use mvcc::Read;
use raft_engine::consensus::{HardState, bootstrap_entries};
use snapshot::{BboltReader, Restored};
use state_machine::ConsistentIndex;
use state_machine::membership::{Change, Cluster, RowFamily};
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily};
use wal::{Metadata, Record, SnapshotMarker, Wal};

/// Key of the row with the IDs of the members in the restored snapshot. By them, that cluster recognizes its data.
pub(crate) const RESTORED_FROM: &str = "restored_from";

/// Key of the row that exists if the restore has settled the revision.
const SETTLED: &str = "revision_is_settled";

/// Who chooses the revision at which a restored cluster continues.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NextRevision {
    /// Its first leader, as after a restore by etcd's tools.
    ByLeader,
    /// The restore: it has raised the revision beyond all that it could find, or the operator wants to keep it.
    Settled,
}

/// Returns whether the first leader of a store that has never had one must raise its revision.
pub fn awaits_raise(store: &mvcc::View) -> storage::Result<bool> {
    let has_row = |key: &str| store.snapshot().get(ColumnFamily::Meta, key.as_bytes());
    let is_restored = store.revision() > Revision::EMPTY_STORE || has_row(RESTORED_FROM)?.is_some();
    Ok(is_restored && has_row(SETTLED)?.is_none())
}

fn members_in(snapshot: &BboltReader) -> snapshot::Result<Vec<MemberId>> {
    let (mut ids, mut members) = (Vec::new(), snapshot.rows("members")?);
    while let Some((id, _)) = members.next()? {
        ids.extend(source_members(id).into_iter().map(MemberId));
    }
    Ok(ids)
}

/// Returns the IDs in that row. They are hexadecimal, and each is followed by a comma.
pub(crate) fn source_members(row: &[u8]) -> BTreeSet<u64> {
    let text = String::from_utf8_lossy(row);
    text.split(',')
        .filter_map(|id| u64::from_str_radix(id, 16).ok())
        .collect()
}

/// One of the first members of a cluster.
#[derive(Clone, Debug)]
pub struct NewMember {
    /// The ID and the members of the cluster.
    pub cluster: Cluster,
    /// This member.
    pub own: MemberId,
}

impl NewMember {
    /// Fills an empty store, durably. `bump` is as in [`BboltReader::restore`].
    pub fn fill_store(
        &self,
        snapshot: &BboltReader,
        backend: Arc<dyn Backend>,
        bump: u64,
        next: NextRevision,
    ) -> Result<Restored> {
        // The restore does not need the old members, so it also works if they are unreadable.
        let rows = self.rows(&members_in(snapshot).unwrap_or_default(), next)?;
        let restored = snapshot.restore(backend, bump, rows);
        restored.map_err(|error| Error::Failed(error.to_string()))
    }

    /// Returns the rows that make restored data the store of this member. `source` has the members of the backup.
    pub fn rows(&self, source: &[MemberId], next: NextRevision) -> Result<Batch> {
        let mut rows = Batch::new();
        let mut cluster = Cluster::new(self.cluster.id());
        for member in self.cluster.members() {
            let added = cluster.apply(&Change::Add(member.clone()), None);
            for row in added.map_err(|rejection| Error::Failed(rejection.to_string()))? {
                let family = match row.family {
                    RowFamily::Members => ColumnFamily::Members,
                    RowFamily::Meta => ColumnFamily::Meta,
                };
                rows.put(family, row.key, row.value.unwrap_or_default());
            }
        }
        let source = Vec::from_iter(source.iter().map(|id| format!("{:x},", id.0)));
        rows.put(ColumnFamily::Meta, RESTORED_FROM, source.concat());
        if next == NextRevision::Settled {
            rows.put(ColumnFamily::Meta, SETTLED, "");
        }
        self.applied().store(&mut rows, true);
        Ok(rows)
    }

    /// Creates a durable log with the additions of all members. A marker follows them, so that a member without data
    /// gets a snapshot.
    pub fn create_log(&self, dir: &Path, options: wal::Options) -> Result<()> {
        let metadata = Metadata {
            member: self.own.0,
            cluster: self.cluster.id().0,
        };
        let members = self.cluster.members();
        let additions: Vec<_> = members
            .map(|member| (member.id.0, Change::Add(member.clone()).encode()))
            .collect();
        let (entries, state) = bootstrap_entries(&additions);
        let vote = additions.first().map_or(0, |(id, _)| *id);
        let state = HardState { vote, ..state }.encode();
        let entries = entries.iter().map(|entry| Record::Entry {
            kind: entry.kind,
            index: entry.index,
            term: entry.term,
            data: &entry.data,
        });
        let records: Vec<Record<'_>> = entries.chain([Record::State(&state)]).collect();
        let applied = self.applied();
        let marker = SnapshotMarker {
            index: applied.index.0,
            term: applied.term.0,
            conf_state: applied.configuration,
        };
        let mut wal = Wal::create(dir, &metadata.encode(), options).at(dir)?;
        wal.append(&records).at(dir)?;
        wal.sync().at(dir)?;
        wal.save_snapshot_marker(marker).at(dir)
    }

    /// Returns the position after one entry for each member, as in the log of any new cluster.
    fn applied(&self) -> ConsistentIndex {
        ConsistentIndex {
            index: LogIndex(self.cluster.members().len() as u64),
            term: Term(1),
            configuration: configuration_of(self.cluster.members()).encode().into(),
        }
    }
}
