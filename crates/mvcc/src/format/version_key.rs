//! Keys of the column family `versions`: a user key, then a revision, newest first.

use crate::{Error, Result};
use bytes::{BufMut, Bytes, BytesMut};
use model::RevisionKey;

/// Returns the key of a version in `versions`.
pub(crate) fn encode(key: &[u8], at: RevisionKey) -> Bytes {
    let mut out = BytesMut::with_capacity(row_key_bytes(key));
    put(&mut out, key, at);
    out.freeze()
}

/// Appends the bytes that [`encode`] returns.
pub(crate) fn put(out: &mut BytesMut, key: &[u8], at: RevisionKey) {
    // A zero byte becomes 00 ff, and 00 01 ends the key. So "a" and all its versions sort before "a\0" and "ab".
    let mut parts = key.split(|byte| *byte == 0);
    out.put_slice(parts.next().unwrap_or_default());
    for part in parts {
        out.put_slice(&[0, 0xff]);
        out.put_slice(part);
    }
    out.put_slice(&[0, 1]);
    out.put_slice(&at.encode().map(|byte| !byte));
}

/// Returns the length of the longest row key that a version of `key` needs: its key in `versions`, where zero bytes
/// take two.
pub fn row_key_bytes(key: &[u8]) -> usize {
    key.len() + key.iter().filter(|byte| **byte == 0).count() + 2 + RevisionKey::LEN
}

/// Decodes the user key and the revision from a key in `versions`.
pub(crate) fn decode(row_key: &[u8]) -> Result<(Vec<u8>, RevisionKey)> {
    let corrupt = || Error::Corrupt("cannot decode the key of a versions row".into());
    let (escaped, revision) = row_key
        .split_last_chunk::<{ RevisionKey::LEN }>()
        .ok_or_else(corrupt)?;
    let mut key = Vec::with_capacity(escaped.len());
    let mut rest = escaped;
    loop {
        match rest {
            [0, 1] => break,
            [0, 0xff, tail @ ..] => {
                key.push(0);
                rest = tail;
            }
            [0, ..] | [] => return Err(corrupt()),
            [byte, tail @ ..] => {
                key.push(*byte);
                rest = tail;
            }
        }
    }
    let at = RevisionKey::decode(&revision.map(|byte| !byte)).ok_or_else(corrupt)?;
    Ok((key, at))
}

/// Decodes only the revision from a key in `versions` whose user key is known.
pub(crate) fn revision(row_key: &[u8]) -> Result<RevisionKey> {
    row_key
        .last_chunk::<{ RevisionKey::LEN }>()
        .and_then(|revision| RevisionKey::decode(&revision.map(|byte| !byte)))
        .ok_or_else(|| Error::Corrupt("cannot decode the key of a versions row".into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::Revision;

    fn at(main: i64, sub: i64) -> RevisionKey {
        RevisionKey {
            main: Revision(main),
            sub,
        }
    }

    #[test]
    fn versions_sort_by_key_then_newest_first() {
        let order = [
            encode(b"a", at(9, 1)),
            encode(b"a", at(9, 0)),
            encode(b"a", at(2, 0)),
            encode(b"a\0", at(5, 0)),
            encode(b"a\0\0", at(5, 0)),
            encode(b"a\0b", at(5, 0)),
            encode(b"a\x01", at(5, 0)),
            encode(b"ab", at(7, 0)),
        ];
        assert!(order.is_sorted());
        for row_key in order {
            let (key, at) = decode(&row_key).unwrap();
            assert_eq!(
                (
                    encode(&key, at),
                    key.len() + RevisionKey::LEN < row_key_bytes(&key)
                ),
                (row_key, true)
            );
        }
    }
}
