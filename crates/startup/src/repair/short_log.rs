//! Continues from a store that is ahead of its log, as in a copy of a running member whose log was read first.
//!
//! A repair of the log needs a quorum, and a cluster of such copies has none. The store has only committed entries, so the log
//! can begin again after it. That log counts as one that has lost its end, which restricts the member's votes.

use crate::divergence::History;
use crate::repair::decide::{Alignment, align};
use crate::repair::diagnose::{is_ahead, last_entry, read_log, read_store};
use crate::repair::error::At;
use crate::repair::{MemberFiles, Result, ShortLogBug};
use raft_engine::consensus::HardState;
use support::seeded_bugs::seeded_bug;
use wal::{Metadata, SnapshotMarker, Wal};

/// A readable log that ends before the intact store of the same history.
pub(crate) struct ShortLog {
    files: MemberFiles,
    member: u64,
    /// Position of the store.
    marker: SnapshotMarker,
    state: HardState,
}

impl ShortLog {
    /// Reads the files of a stopped member. Returns `None` if they are intact, or have any other damage.
    pub(crate) fn find(files: &MemberFiles) -> Result<Option<ShortLog>> {
        let store = files.layout.current_store()?.filter(|store| store.is_dir());
        let Some(store) = store else { return Ok(None) };
        let (Ok(log), Ok(applied)) = (read_log(files)?, read_store(files, &store, false)) else {
            return Ok(None);
        };
        let (index, term) = (applied.index.0, applied.term.0);
        let history = History::load(&files.layout)?.unwrap_or_default();
        // A log without an election may be that of a restore, and a former only voter would wait for no other member.
        if !is_ahead(&applied, &log) || last_entry(&log).0 <= 1 || index < history.alone_until {
            return Ok(None);
        }
        let alignment =
            HardState::decode(log.hard_state.clone()).map(|state| align(&log, state, (index, term)));
        let (Some(Alignment::Reset(state)), Some(owner)) = (alignment, Metadata::decode(&log.metadata))
        else {
            return Ok(None);
        };
        if read_store(files, &store, true).is_err() {
            return Ok(None);
        }
        let opened = (files.open_store)(&store).at(&store)?;
        let stored = state_machine::load_lineage(&*opened.snapshot().at(&store)?).at(&store)?;
        let is_foreign = matches!(
            state_machine::lineage::compare(&stored, &history.lineage),
            state_machine::lineage::Relation::Diverged
        );
        Ok((!is_foreign).then(|| ShortLog {
            files: files.clone(),
            member: owner.member,
            marker: SnapshotMarker {
                index,
                term,
                conf_state: applied.configuration,
            },
            state,
        }))
    }

    /// Begins the log again after the store. The loss is durable first, so a crash cannot hide it.
    #[seeded_bug(ShortLogBug::LossForgotten, !is_end_known => false)]
    pub(crate) fn continue_from_store(self) -> Result<()> {
        let ShortLog {
            files,
            member,
            marker,
            mut state,
        } = self;
        let path = files.log.path();
        let (mut wal, _) = Wal::open_in(files.log, files.log_options).at(&path)?;
        tracing::error!(
            last_index = wal.last_index(),
            store_index = marker.index,
            "the log ends before the store, and no quorum can repair it; continuing from the store. Check the disk and \
             --wal-dir, unless this is a copy of a running member"
        );
        let lost = wal.lost_tail();
        if let Some(before) = lost.and_then(|lost| HardState::decode(lost.hard_state.clone())) {
            (state.term, state.vote) = (state.term, state.vote).max((before.term, before.vote));
        }
        let is_end_known = lost.is_some_and(|lost| lost.last >= (marker.term, marker.index));
        if !is_end_known {
            // Any entry of the last known term may be lost. Only one of a later term makes up for that, so this one must end.
            (state.term, state.vote) = (state.term + 1, member);
            wal.record_lost_tail((state.term, 0), &state.encode()).at(&path)?;
        }
        wal.reset_to_snapshot(marker, &state.encode()).at(&path)
    }
}
