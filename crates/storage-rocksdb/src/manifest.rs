//! Checks RocksDB's manifest before RocksDB reads it.
//!
//! RocksDB reads manifests with the reader for its WAL, which has the same format. WAL files can be recycled, and then
//! have other record types. If such a type follows a first record of an ordinary type, the reader processes the same
//! record again and again. A single flipped bit would then keep a member from starting, without any message (RocksDB
//! 11.8.1, `log::Reader::ReadPhysicalRecord`).

use std::fs;
use std::io;
use std::path::Path;

const BLOCK_BYTES: usize = 32 << 10;
/// Checksum (4), length (2, little endian), type (1).
const HEADER_BYTES: usize = 7;

/// Returns a description of the corruption if reading the manifest named in `CURRENT` would never end. RocksDB itself
/// detects all other corruption by checksums.
pub(crate) fn find_corruption(store: &Path) -> io::Result<Option<String>> {
    let Ok(current) = fs::read_to_string(store.join("CURRENT")) else {
        return Ok(None);
    };
    let path = store.join(current.trim_end());
    if !current.starts_with("MANIFEST-") || !path.is_file() {
        return Ok(None);
    }
    let offset = find_recyclable_record(&fs::read(&path)?);
    Ok(offset.map(|at| format!("{}: invalid type of the record at byte {at}", path.display())))
}

/// Returns the offset of the first record with a type for recycled files. A valid manifest has none.
fn find_recyclable_record(bytes: &[u8]) -> Option<usize> {
    for (number, block) in bytes.chunks(BLOCK_BYTES).enumerate() {
        let mut at = 0;
        while let Some(&[_, _, _, _, low, high, kind]) = block.get(at..at + HEADER_BYTES) {
            if matches!(kind, 5..=8 | 11 | 131) {
                return Some(number * BLOCK_BYTES + at);
            }
            let length = usize::from(u16::from_le_bytes([low, high]));
            if kind == 0 && length == 0 {
                break;
            }
            at += HEADER_BYTES + length;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(kind: u8, length: u16) -> Vec<u8> {
        let [low, high] = length.to_le_bytes();
        let mut bytes = vec![5, 5, 5, 5, low, high, kind];
        bytes.resize(HEADER_BYTES + usize::from(length), 5);
        bytes
    }

    #[test]
    fn only_record_types_are_checked() {
        let sound = [record(1, 300), record(1, 0), record(2, 31_000)].concat();
        assert_eq!(find_recyclable_record(&sound), None);
        for kind in [5, 6, 7, 8, 11, 131] {
            let corrupt = [sound.clone(), record(kind, 9)].concat();
            assert_eq!(find_recyclable_record(&corrupt), Some(sound.len()), "{kind}");
        }
    }

    #[test]
    fn every_block_is_checked() {
        for first in [vec![0; BLOCK_BYTES], record(1, BLOCK_BYTES as u16 - 7), {
            let mut short = record(1, 32_758);
            short.resize(BLOCK_BYTES, 0);
            short
        }] {
            let corrupt = [first, record(1, 20), record(6, 20)].concat();
            assert_eq!(find_recyclable_record(&corrupt), Some(BLOCK_BYTES + 27));
        }
    }

    #[test]
    fn truncated_record_ends_the_search() {
        let cut = &record(1, 300)[..200];
        assert_eq!(find_recyclable_record(cut), None);
        assert_eq!(find_recyclable_record(&cut[..6]), None);
        assert_eq!(find_recyclable_record(&[]), None);
    }
}
