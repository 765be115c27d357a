//! Base snapshots.

use crate::{Error, Result};
use std::io::{self, Read, Write};

/// A base snapshot to upload.
pub struct Snapshot {
    /// Log index of the last entry that it includes.
    pub index: u64,
    /// Revision of the store.
    pub revision: i64,
    /// Computes the hash of the keys. May take as long as writing.
    pub hash: Box<dyn FnOnce() -> Option<KvHash> + Send>,
    /// Writes the database.
    pub write: Box<WriteDatabase>,
}

/// Writes a database to a stream.
pub type WriteDatabase = dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send;

/// etcd's HashKV of the keys in a snapshot, to compare with that of a restored store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KvHash {
    /// CRC-32C.
    pub hash: u32,
    /// Compacted revision of the hashed keys.
    pub compact_revision: i64,
    /// Newest hashed revision.
    pub revision: i64,
}

/// Length of an encoded hash: whether there is one, and its three numbers.
const HASH_BYTES: usize = 1 + 4 + 8 + 8;

/// Writes the hash that precedes the database.
pub(crate) fn write_hash(out: &mut impl Write, hash: Option<KvHash>) -> io::Result<()> {
    let KvHash {
        hash: sum,
        compact_revision,
        revision,
    } = hash.unwrap_or(KvHash {
        hash: 0,
        compact_revision: 0,
        revision: 0,
    });
    out.write_all(&[hash.is_some().into()])?;
    out.write_all(&sum.to_le_bytes())?;
    out.write_all(&compact_revision.to_le_bytes())?;
    out.write_all(&revision.to_le_bytes())
}

/// Reads what [`write_hash`] wrote.
pub(crate) fn read_hash(object: &str, input: &mut impl Read) -> Result<Option<KvHash>> {
    let mut bytes = [0; HASH_BYTES];
    input
        .read_exact(&mut bytes)
        .map_err(|error| Error::object(object, error))?;
    let number = |at: usize| {
        let mut number = [0; 8];
        number.copy_from_slice(&bytes[at..at + 8]);
        i64::from_le_bytes(number)
    };
    let hash = KvHash {
        hash: u32::from_le_bytes([bytes[1], bytes[2], bytes[3], bytes[4]]),
        compact_revision: number(5),
        revision: number(13),
    };
    Ok((bytes[0] == 1).then_some(hash))
}
