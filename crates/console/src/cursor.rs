//! Cursors, which are opaque to clients.

use bytes::{BufMut, Bytes, BytesMut};
use thiserror::Error;

/// Position at which a query continues.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cursor {
    /// Revision of the whole query.
    pub(crate) revision: i64,
    /// The next key, or an encoded revision.
    pub(crate) position: Bytes,
}

/// A cursor that the server has not created.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Error)]
#[error("invalid cursor; send the request without it to start again")]
pub struct InvalidCursor;

impl Cursor {
    /// Encodes the revision as eight bytes, followed by the position.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(8 + self.position.len());
        out.put_i64(self.revision);
        out.put_slice(&self.position);
        out.freeze()
    }

    /// Decodes the cursor in a request. Returns `None` if it is empty.
    pub fn decode(encoded: &Bytes) -> Result<Option<Cursor>, InvalidCursor> {
        if encoded.is_empty() {
            return Ok(None);
        }
        let (revision, _) = encoded.split_first_chunk().ok_or(InvalidCursor)?;
        let revision = i64::from_be_bytes(*revision);
        if revision <= 0 {
            return Err(InvalidCursor);
        }
        Ok(Some(Cursor {
            revision,
            position: encoded.slice(8..),
        }))
    }
}

/// Returns the cursor for a position; empty at the end.
pub(crate) fn encode(revision: i64, position: Option<Bytes>) -> Bytes {
    let cursor = position.map(|position| Cursor { revision, position });
    cursor.map(|cursor| cursor.encode()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursors_survive_encoding_and_others_are_rejected() {
        let cursor = Cursor {
            revision: 77,
            position: "key".into(),
        };
        assert_eq!(Cursor::decode(&cursor.encode()), Ok(Some(cursor)));
        assert_eq!(Cursor::decode(&Bytes::new()), Ok(None));
        for invalid in [&b"short"[..], &[0; 9], &[0xff; 20]] {
            assert_eq!(
                Cursor::decode(&Bytes::copy_from_slice(invalid)),
                Err(InvalidCursor)
            );
        }
    }
}
