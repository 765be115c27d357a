//! Keys that are too long for fjall. Those that begin with the same 65,534 bytes share one row.
//!
//! Each write replaces that whole row, so members reject such keys. But a member with another engine may accept one before
//! it knows the limit. Without this module, that key would stop all members with fjall, at every start.

use crate::key::BYTES_MAX;
use bytes::Buf;
use std::collections::BTreeMap;
use storage::{Error, Result};

/// The keys of a shared row, without their first [`BYTES_MAX`] bytes, and their values.
pub(crate) type SharedRow = BTreeMap<Vec<u8>, Vec<u8>>;

/// Returns the part of a long key that stands in its row.
pub(crate) fn suffix(key: &[u8]) -> &[u8] {
    &key[BYTES_MAX..]
}

/// Encodes each suffix and each value after its length in eight bytes.
pub(crate) fn encode(row: &SharedRow) -> Vec<u8> {
    let mut out = Vec::new();
    for part in row.iter().flat_map(|(suffix, value)| [suffix, value]) {
        out.extend((part.len() as u64).to_be_bytes());
        out.extend(part);
    }
    out
}

pub(crate) fn decode(mut stored: &[u8]) -> Result<SharedRow> {
    let part = |rest: &mut &[u8]| {
        let length = usize::try_from(rest.try_get_u64().ok()?).ok()?;
        Some(rest.split_off(..length)?.to_vec())
    };
    let mut row = SharedRow::new();
    while !stored.is_empty() {
        let (suffix, value) = part(&mut stored)
            .zip(part(&mut stored))
            .ok_or_else(|| Error::Corrupt("a row with long keys is cut off".to_owned()))?;
        row.insert(suffix, value);
    }
    Ok(row)
}
