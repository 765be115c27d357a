//! The rules for imported versions, which the writer and bulk loads share.

use crate::compaction::revision_set::SUB_MAX;
use crate::format::kv::Fields;
use crate::format::meta::StoreMeta;
use crate::format::{PreviousVersion, ReplacedRow, Row};
use crate::{Error, ImportBug, Result};
use model::{EventKind, Revision, RevisionKey};
use support::seeded_bugs::seeded_bug;

/// Validates the versions of an import.
#[derive(Default)]
pub(super) struct Imported {
    last: RevisionKey,
    /// Last deletion of a key that did not exist. Valid only if the deleted version was compacted away.
    orphan_delete: Option<RevisionKey>,
}

impl Imported {
    /// Returns the fields to store for the next version of a store at `revision`.
    pub(super) fn check<'a>(
        &self,
        revision: Revision,
        at: RevisionKey,
        kind: EventKind,
        kv: &'a [u8],
    ) -> Result<Fields<'a>> {
        let error = |what: &str| Error::Import(format!("version {}/{}: {what}", at.main, at.sub));
        let given = Fields::parse(kv).map_err(|_| error("invalid KeyValue"))?;
        if at <= self.last || at.main < revision || !(0..=SUB_MAX).contains(&at.sub) {
            return Err(error("out of revision order"));
        }
        if given.key.is_empty() {
            return Err(error("empty key"));
        }
        match kind {
            EventKind::Put if given.modified != at.main.0 => Err(error("mod_revision does not match")),
            EventKind::Put => Ok(given),
            EventKind::Delete => Ok(Fields {
                key: given.key,
                modified: at.main.0,
                ..Fields::default()
            }),
        }
    }

    pub(super) fn add(&mut self, at: RevisionKey, kind: EventKind, superseded: Option<ReplacedRow>) {
        self.last = at;
        if kind == EventKind::Delete && !matches!(superseded, Some(ReplacedRow::Version(_))) {
            self.orphan_delete = Some(at);
        }
    }

    /// See [`crate::Writer::import_position`].
    pub(super) fn set_position(
        &self,
        meta: &mut StoreMeta,
        revision: Revision,
        compacted: Revision,
    ) -> Result<()> {
        if let Some(at) = self.orphan_delete
            && at.main > compacted
        {
            return Err(Error::Import(format!(
                "version {}/{}: deletes a key that does not exist",
                at.main, at.sub
            )));
        }
        if revision < meta.revision || compacted < meta.compacted || compacted > revision {
            return Err(Error::Import(format!(
                "revision {revision}, compacted {compacted}, does not follow revision {}, compacted {}",
                meta.revision, meta.compacted
            )));
        }
        meta.revision = revision;
        if compacted > meta.compacted {
            meta.previous = previous_of_import(compacted);
            meta.compacted = compacted;
        }
        Ok(())
    }
}

/// Returns the predecessor of an imported compaction. The history before it is missing, so it must compute no hash: other
/// members would compare that with their hash of the whole history. A compaction computes one only if its predecessor has
/// finished.
#[seeded_bug(ImportBug::MissingHistoryHashed, return Revision::NEVER_COMPACTED)]
fn previous_of_import(compacted: Revision) -> Revision {
    compacted
}

pub(super) fn superseded(row: &[u8]) -> Result<ReplacedRow> {
    let row = Row::parse(row)?;
    let at = row.at()?;
    Ok(if row.is_live() {
        ReplacedRow::Version(PreviousVersion {
            at,
            kv_len: row.kv_len(),
        })
    } else {
        ReplacedRow::Tombstone(at)
    })
}
