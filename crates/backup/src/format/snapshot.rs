//! Base snapshots.

use crate::{Error, Result};
use bytes::Buf;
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
    let Some(hash) = hash else {
        return out.write_all(&[0; HASH_BYTES]);
    };
    out.write_all(&[1])?;
    out.write_all(&hash.hash.to_le_bytes())?;
    out.write_all(&hash.compact_revision.to_le_bytes())?;
    out.write_all(&hash.revision.to_le_bytes())
}

/// Reads what [`write_hash`] wrote.
pub(crate) fn read_hash(object: &str, input: &mut impl Read) -> Result<Option<KvHash>> {
    let mut bytes = [0; HASH_BYTES];
    input
        .read_exact(&mut bytes)
        .map_err(|error| Error::object(object, error))?;
    let mut fields = &bytes[1..];
    let hash = KvHash {
        hash: fields.get_u32_le(),
        compact_revision: fields.get_i64_le(),
        revision: fields.get_i64_le(),
    };
    Ok((bytes[0] == 1).then_some(hash))
}
