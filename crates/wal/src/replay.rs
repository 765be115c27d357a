//! State of the log, built record by record.

use crate::frame::{Frame, RecordType};
use crate::record::{EntryView, commit_index};
use crate::segment::{Index, Segment};
use crate::{Entry, SnapshotMarker, WalBug};
use bytes::Bytes;
use std::sync::Arc;
use support::seeded_bugs::seeded_bug;

/// The log as far as it has been read.
pub(crate) struct ReplayState {
    pub(crate) metadata: Option<Bytes>,
    pub(crate) marker: Option<SnapshotMarker>,
    pub(crate) state: Bytes,
    /// The entries after the marker.
    pub(crate) entries: Vec<Entry>,
    pub(crate) index: Index,
    /// Whether the current segment already had a marker.
    pub(crate) header_complete: bool,
    /// Whether the current segment was not written by etcd. Then its header ends with a marker.
    has_full_header: bool,
    /// A marker of etcd beyond the commit index. etcd writes the marker of a received snapshot before its hard state,
    /// and ignores it after a crash in between.
    uncommitted_marker: Option<SnapshotMarker>,
}

impl ReplayState {
    pub(crate) fn new() -> Self {
        Self {
            metadata: None,
            marker: None,
            state: Bytes::new(),
            entries: Vec::new(),
            index: Index::new(1),
            header_complete: false,
            has_full_header: false,
            uncommitted_marker: None,
        }
    }

    pub(crate) fn begin_segment(&mut self, segment: Arc<Segment>) {
        self.has_full_header = segment.seed.is_some();
        if self.has_full_header {
            self.uncommitted_marker = None;
        }
        self.index.push_segment(segment);
        self.header_complete = false;
    }

    #[seeded_bug(WalBug::UncommittedMarkerUsed, frame.checksum.is_some() => true)]
    pub(crate) fn record(&mut self, frame: &Frame<'_>, offset: u64) -> Result<(), String> {
        match frame.kind {
            RecordType::Metadata => match &self.metadata {
                Some(metadata) if metadata != frame.data => {
                    return Err("the metadata differs from that of the previous segments".to_owned());
                }
                Some(_) => {}
                None => self.metadata = Some(Bytes::copy_from_slice(frame.data)),
            },
            RecordType::State => {
                self.state = Bytes::copy_from_slice(frame.data);
                self.take_committed_marker()?;
            }
            RecordType::Marker => {
                let marker =
                    SnapshotMarker::decode(frame.data).ok_or("a snapshot marker cannot be decoded")?;
                if frame.checksum.is_some() {
                    self.marker(marker)?;
                } else if self
                    .marker
                    .as_ref()
                    .is_none_or(|before| marker.index > before.index)
                {
                    self.uncommitted_marker = Some(marker);
                    self.take_committed_marker()?;
                }
                self.header_complete = true;
            }
            RecordType::Entry => {
                let entry = EntryView::decode(frame.data).ok_or("an entry cannot be decoded")?;
                // Entries continue either the snapshot, or the log as it was before.
                if let Some(marker) = self.uncommitted_marker.take()
                    && entry.index > marker.index
                {
                    self.marker(marker)?;
                }
                self.entry(entry, offset)?;
            }
            RecordType::Crc => return Err("a checksum record within a segment".to_owned()),
        }
        Ok(())
    }

    fn take_committed_marker(&mut self) -> Result<(), String> {
        let is_committed = |marker: &mut SnapshotMarker| marker.index <= commit_index(&self.state);
        match self.uncommitted_marker.take_if(is_committed) {
            Some(marker) => self.marker(marker),
            None => Ok(()),
        }
    }

    fn entry(&mut self, entry: EntryView<'_>, offset: u64) -> Result<(), String> {
        let marked = self.marker.as_ref().map_or(0, |marker| marker.index);
        if entry.index <= marked {
            return Err(format!(
                "entry {} follows a snapshot marker at {marked}",
                entry.index
            ));
        }
        // The oldest segments may have been released. Whether all needed entries exist is checked at the end.
        if let Some(first) = self.entries.first().map(|first| first.index) {
            let next = first + self.entries.len() as u64;
            if entry.index > next {
                return Err(format!("found entry {}, expected {next}", entry.index));
            }
            self.entries.truncate(entry.index.saturating_sub(first) as usize);
        } else if self.index.first() < self.index.end() && entry.index > self.index.end() {
            return Err(format!(
                "found entry {}, expected {}",
                entry.index,
                self.index.end()
            ));
        }
        self.index.push_entry(entry.index, offset);
        self.entries.push(entry.to_entry());
        Ok(())
    }

    /// Processes a snapshot marker, which can mean two things.
    /// - At an existing entry of the same term, it only shows how far the state is durable, and the log continues.
    /// - Any other marker after the previous one replaces the log: a snapshot was installed. The same holds for a new
    ///   marker in the header of a segment, because an ordinary segment repeats the previous marker. The replaced
    ///   entries may be incomplete, since they are being removed.
    fn marker(&mut self, marker: SnapshotMarker) -> Result<(), String> {
        if let Some(before) = &self.marker {
            if marker.index < before.index || (marker.index == before.index && marker.term != before.term) {
                return Err(format!(
                    "a snapshot marker at {} follows one at {}",
                    marker.index, before.index
                ));
            }
            if marker.index == before.index {
                return Ok(());
            }
        }
        let replaces = self.has_full_header && !self.header_complete && self.marker.is_some();
        let has_same_term = |position: u64| {
            self.entries
                .get(position as usize)
                .is_some_and(|it| it.term == marker.term)
        };
        match self
            .entries
            .first()
            .map(|first| first.index)
            .filter(|_| !replaces)
        {
            Some(first) if marker.index < first => {}
            Some(first) if has_same_term(marker.index - first) => {
                self.entries.drain(..=(marker.index - first) as usize);
            }
            _ => {
                self.entries.clear();
                self.index.reset(marker.index);
            }
        }
        if marker.term <= 1 {
            self.index.restored_at = marker.index;
        }
        self.marker = Some(marker);
        Ok(())
    }
}
