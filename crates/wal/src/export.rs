//! A log that etcd can continue. It cannot always continue ours: reused files have old records after the last one.

use crate::frame::{RecordType, push_plain};
use crate::record::encode_entry_header;
use crate::{Recovered, SnapshotMarker, segment};

impl Recovered {
    /// Returns the name and the contents of a single segment with this log, in etcd's format without our extensions.
    pub fn to_etcd_segment(&self) -> (String, Vec<u8>) {
        let (mut file, mut crc) = (Vec::new(), 0);
        let mut push = |kind, data: &[u8]| push_plain(&mut file, &mut crc, kind, data);
        push(RecordType::Crc, &[]);
        push(RecordType::Metadata, &self.metadata);
        push(RecordType::Marker, &SnapshotMarker::default().encode());
        push(RecordType::Marker, &self.marker.encode());
        let mut record = Vec::new();
        for entry in &self.entries {
            encode_entry_header(&mut record, entry.kind, entry.index, entry.term, entry.data.len());
            record.extend_from_slice(&entry.data);
            push(RecordType::Entry, &record);
        }
        push(RecordType::State, &self.hard_state);
        (segment::name(0, 0), file)
    }
}
