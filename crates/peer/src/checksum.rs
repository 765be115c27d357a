//! Checksums of the messages between members.
//!
//! Without TLS, nothing else detects a bit flipped by a network card or a router: Ethernet's checksum is recomputed at
//! every hop, and TCP's 16-bit checksum misses about one corruption in 65,536.

use api::quorate::peer::{RaftBatch, SnapshotBegin};
use bytes::Bytes;

/// CRC-32C over all parts, each prefixed with its length, so that moving bytes between parts changes the checksum.
#[derive(Default)]
struct Checksum(u32);

impl Checksum {
    fn add(&mut self, bytes: &[u8]) {
        self.0 = crc32c::crc32c_append(self.0, &(bytes.len() as u64).to_le_bytes());
        self.0 = crc32c::crc32c_append(self.0, bytes);
    }
}

/// Computes [`RaftBatch::crc`].
pub(crate) fn of_batch(batch: &RaftBatch) -> u32 {
    let mut sum = Checksum::default();
    batch.messages.iter().for_each(|message| sum.add(message));
    sum.0
}

/// Returns a batch with its checksum.
pub(crate) fn batch(messages: Vec<Bytes>) -> RaftBatch {
    let mut batch = RaftBatch { messages, crc: 0 };
    batch.crc = of_batch(&batch);
    batch
}

/// Computes [`SnapshotBegin::crc`].
pub(crate) fn of_begin(begin: &SnapshotBegin) -> u32 {
    let mut sum = Checksum::default();
    sum.add(&begin.id.to_le_bytes());
    sum.add(&begin.message);
    for file in &begin.files {
        sum.add(file.name.as_bytes());
        sum.add(&file.bytes.to_le_bytes());
    }
    sum.0
}
