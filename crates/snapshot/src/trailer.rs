//! The SHA-256 at the end of a snapshot file.

use crate::{Error, Result};
use ring::digest::{Context, SHA256};
use std::fs::File;
use std::io::{Read, Seek, SeekFrom, Write};

const HASH_BYTES: usize = 32;
/// Page sizes are multiples of this. A file with a remainder of the length of a hash ends with a hash.
const SECTOR_BYTES: u64 = 512;
/// Fits into the cache of a processor core.
const BUFFER_BYTES: usize = 128 << 10;

/// Appends the hash that a snapshot file ends with. Reads the whole file. Calls `progress` with the bytes read and the total.
pub fn append_hash(file: &mut File, progress: &dyn Fn(u64, u64)) -> Result<()> {
    let len = file.metadata().map_err(Error::Read)?.len();
    file.seek(SeekFrom::Start(0)).map_err(Error::Read)?;
    let hash = hash(file, len, progress)?;
    Ok(file.write_all(&hash)?)
}

/// Verifies the hash at the end of a snapshot file. Reads the whole file, and calls `progress` like [`append_hash`].
///
/// Fails if it does not match, or if there is none: a copied database has no hash.
pub fn verify_hash(file: &mut File, progress: &dyn Fn(u64, u64)) -> Result<()> {
    let len = hashed_bytes(file)?;
    file.seek(SeekFrom::Start(0)).map_err(Error::Read)?;
    let found = hash(file, len, progress)?;
    let mut expected = [0; HASH_BYTES];
    file.read_exact(&mut expected).map_err(Error::Read)?;
    match found == expected {
        true => Ok(()),
        false => Err(Error::Hash { expected, found }),
    }
}

/// Returns the number of bytes before the hash of a snapshot file, without reading them. Fails if there is no hash.
pub fn hashed_bytes(file: &File) -> Result<u64> {
    let len = file.metadata().map_err(Error::Read)?.len();
    if len % SECTOR_BYTES != HASH_BYTES as u64 {
        return Err(Error::NoHash);
    }
    Ok(len - HASH_BYTES as u64)
}

/// Returns the hash of the next `len` bytes.
fn hash(file: &mut File, len: u64, progress: &dyn Fn(u64, u64)) -> Result<[u8; HASH_BYTES]> {
    let mut hash = Context::new(&SHA256);
    let mut buffer = vec![0; BUFFER_BYTES];
    let mut rest = len;
    while rest > 0 {
        let take = rest.min(BUFFER_BYTES as u64) as usize;
        file.read_exact(&mut buffer[..take]).map_err(Error::Read)?;
        hash.update(&buffer[..take]);
        rest -= take as u64;
        progress(len - rest, len);
    }
    let mut sum = [0; HASH_BYTES];
    sum.copy_from_slice(hash.finish().as_ref());
    Ok(sum)
}
