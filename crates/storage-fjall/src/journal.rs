//! Reads the framing of a journal of fjall 3. fjall silently drops everything after the first byte that it cannot decode.
//!
//! ```text
//! per batch: 01, items u32, sequence number u64
//! per item:  02, type u8, compression u8, keyspace u64, key length u16, value length u32, stored length u32, key, value
//! then:      03, XXH3 of the items u64, "FJL" 03
//! ```

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek};
use std::path::Path;
use xxhash_rust::xxh3::Xxh3Default;

/// The batches at the start of a journal that are complete and have the right checksum.
#[derive(Default)]
pub(crate) struct Journal {
    /// Their size.
    pub(crate) bytes: u64,
    /// The sequence number of the last one.
    pub(crate) last: Option<u64>,
    /// Whether the journal has something that no incomplete write can leave: a wrong first byte of a batch, or sequence
    /// numbers that fail to increase. The checksum does not cover those.
    pub(crate) is_damaged: bool,
    /// Whether anything but the zeros of reserved space follows them.
    pub(crate) has_rest: bool,
    /// The sequence number of the invalid batch that follows them.
    pub(crate) rest_number: Option<u64>,
}

impl Journal {
    /// `before` is the last sequence number of the earlier journals.
    pub(crate) fn read(path: &Path, before: Option<u64>) -> io::Result<Journal> {
        let mut file = BufReader::with_capacity(64 << 10, File::open(path)?);
        let mut journal = Journal::default();
        while let Some(&tag @ 1..) = file.fill_buf()?.first() {
            journal.is_damaged |= tag != 1;
            let is_valid = match batch(&mut file, &mut journal.rest_number) {
                Err(error) if error.kind() == ErrorKind::UnexpectedEof => false,
                is_valid => is_valid?,
            };
            if !is_valid {
                journal.has_rest = true;
                return Ok(journal);
            }
            let number = journal.rest_number.take();
            journal.is_damaged |= number <= journal.last.or(before);
            (journal.bytes, journal.last) = (file.stream_position()?, number);
        }
        journal.has_rest = file.fill_buf()?.iter().any(|byte| *byte != 0);
        Ok(journal)
    }
}

/// Reads the next batch and its sequence number. Returns whether it is valid.
fn batch(file: &mut impl BufRead, number: &mut Option<u64>) -> io::Result<bool> {
    let [_tag, items @ ..] = array::<5>(file)?;
    *number = Some(u64::from_le_bytes(array(file)?));
    let mut checksum = Xxh3Default::new();
    for _ in 0..u32::from_le_bytes(items) {
        let header: [u8; 21] = array(file)?;
        let [2, .., k0, k1, _, _, _, _, v0, v1, v2, v3] = header else {
            return Ok(false);
        };
        checksum.update(&header);
        let length =
            u64::from(u16::from_le_bytes([k0, k1])) + u64::from(u32::from_le_bytes([v0, v1, v2, v3]));
        let mut row = file.by_ref().take(length);
        while let part @ [_, ..] = row.fill_buf()? {
            checksum.update(part);
            let read = part.len();
            row.consume(read);
        }
    }
    let end = (array(file)?, u64::from_le_bytes(array(file)?), array(file)?);
    Ok(end == ([3], checksum.digest(), *b"FJL\x03"))
}

fn array<const N: usize>(file: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes).map(|()| bytes)
}
