//! Import of history from an etcd database or a backup.

use super::import_rules::superseded;
use crate::compaction::floor::Floor;
use crate::counts::copies::CountHistory;
use crate::format::EncodedChange;
use crate::{Error, HistoryGapBug, Result, Writer};
use bytes::Bytes;
use model::{EventKind, Revision, RevisionKey};
use support::seeded_bugs::seeded_bug;

impl Writer {
    /// Adds one version from another store. `kv` is its encoded `mvccpb.KeyValue`, of which a delete needs only the
    /// key. Versions must come in revision order, after everything the store already has. They keep their create
    /// revision and version number. Watchers are not notified: [`Writer::commit`] returns no changes.
    ///
    /// Versions that the other store has compacted may be missing; [`Writer::import_position`] sets the compacted
    /// revision. Commit from time to time, see [`Writer::pending_bytes`].
    ///
    /// Fails if `kv` is not a KeyValue or does not belong at this revision. The store must be discarded then.
    pub fn import(&mut self, at: RevisionKey, kind: EventKind, kv: &[u8]) -> Result<()> {
        if self.failed {
            return Err(Error::Failed);
        }
        let result = self.import_version(at, kind, kv);
        self.failed = result.is_err();
        result
    }

    /// Sets the newest and the compacted revision of the imported history. `revision` may be above that of the last
    /// version, and `compacted` is [`Revision::NEVER_COMPACTED`] if there was no compaction. Versions that this makes
    /// obsolete are removed as after any compaction.
    ///
    /// Fails if either revision would decrease, if `compacted` is above `revision`, or if a readable version deletes a
    /// key that does not exist.
    #[seeded_bug(HistoryGapBug::RaisedRevisionIgnored, Floor::after_import(..) => self.floor)]
    pub fn import_position(&mut self, revision: Revision, compacted: Revision) -> Result<()> {
        self.imported.set_position(&mut self.meta, revision, compacted)?;
        self.floor = Floor::after_import(revision);
        self.has_import = true;
        Ok(())
    }

    fn import_version(&mut self, at: RevisionKey, kind: EventKind, kv: &[u8]) -> Result<()> {
        let fields = self.imported.check(self.revision(), at, kind, kv)?;
        let base = self.base();
        let row = self.reader(&base, self.revision()).row(fields.key)?;
        let superseded = row.as_deref().map(superseded).transpose()?;
        let encoded = EncodedChange::encode(kind, at, superseded, &fields);
        self.add(kind, at, superseded, encoded, Bytes::new())?;
        self.imported.add(at, kind, superseded);
        self.has_import = true;
        self.count_history = CountHistory::default();
        self.meta.revision = at.main;
        Ok(())
    }
}
