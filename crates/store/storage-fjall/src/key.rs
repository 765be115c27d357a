//! Encoding of keys for fjall: a zero byte is appended. fjall does not allow empty keys; the byte makes every key
//! non-empty. It keeps the order, because a prefix of a key still sorts first.

use std::ops::Bound;

/// fjall's limit is 65,535 bytes.
pub const BYTES_MAX: usize = u16::MAX as usize - 1;

/// Encodes a key.
pub fn encode(key: &[u8]) -> Vec<u8> {
    let mut stored = Vec::with_capacity(key.len() + 1);
    stored.extend_from_slice(key);
    stored.push(0);
    stored
}

/// Decodes a key.
pub fn decode(stored: &[u8]) -> &[u8] {
    stored.split_last().map_or(&[], |(_, key)| key)
}

/// Bounds of encoded keys.
type EncodedBounds = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// Encodes bounds. Returns `None` if no key can be within them.
pub fn encode_bounds((low, high): (Bound<&[u8]>, Bound<&[u8]>)) -> Option<EncodedBounds> {
    // fjall panics if the lower bound is above the upper one.
    let is_empty = match (low, high) {
        (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        (Bound::Included(low), Bound::Included(high)) => low > high,
        (Bound::Included(low) | Bound::Excluded(low), Bound::Included(high) | Bound::Excluded(high)) => {
            low >= high
        }
    };
    (!is_empty).then(|| (low.map(encode), high.map(encode)))
}
