//! Encoding of keys for fjall: a zero byte is appended. fjall does not allow empty keys; the byte makes every key
//! non-empty. It keeps the order, because a prefix of a key still sorts first.
//!
//! A key that is too long for fjall is cut, and gets the byte 1. That is the key of its [shared row](crate::long_keys), which
//! therefore sorts where the keys in it belong.

use std::ops::Bound;

/// fjall's limit is 65,535 bytes.
pub(crate) const BYTES_MAX: usize = u16::MAX as usize - 1;

/// Encodes a key.
pub(crate) fn encode(key: &[u8]) -> Vec<u8> {
    [&key[..key.len().min(BYTES_MAX)], &[u8::from(is_long(key))]].concat()
}

pub(crate) fn is_long(key: &[u8]) -> bool {
    key.len() > BYTES_MAX
}

/// Returns whether an encoded key is that of a row with long keys.
pub(crate) fn is_shared(stored: &[u8]) -> bool {
    stored.len() > BYTES_MAX && stored.ends_with(&[1])
}

/// Decodes a key.
pub(crate) fn decode(stored: &[u8]) -> &[u8] {
    stored.split_last().map_or(&[], |(_, key)| key)
}

/// Bounds of encoded keys.
type EncodedBounds = (Bound<Vec<u8>>, Bound<Vec<u8>>);

/// Encodes bounds. Returns `None` if no key can be within them. A shared row at a bound is within them.
pub(crate) fn encode_bounds((low, high): (Bound<&[u8]>, Bound<&[u8]>)) -> Option<EncodedBounds> {
    // fjall panics if the lower bound is above the upper one.
    let is_empty = match (low, high) {
        (Bound::Unbounded, _) | (_, Bound::Unbounded) => false,
        (Bound::Included(low), Bound::Included(high)) => low > high,
        (Bound::Included(low) | Bound::Excluded(low), Bound::Included(high) | Bound::Excluded(high)) => {
            low >= high
        }
    };
    let encode = |bound: Bound<&[u8]>| match bound {
        Bound::Excluded(key) if is_long(key) => Bound::Included(encode(key)),
        bound => bound.map(encode),
    };
    (!is_empty).then(|| (encode(low), encode(high)))
}
