//! The service that the key of an instance belongs to.

/// Returns the parent of a key with its final slash, if it has one. A URL at the end of the key counts as one level.
pub fn service_prefix(key: &[u8]) -> Option<&[u8]> {
    let url = key.windows(3).position(|part| part == b"://");
    let path = &key[..url.unwrap_or(key.len())];
    let slash = path.iter().rposition(|byte| *byte == b'/')?;
    Some(&key[..=slash])
}
