//! Limits on the names and keys that clients choose.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// Longer keys are skipped rather than cut, because a permission check needs the whole key.
pub(crate) const KEY_BYTES_MAX: usize = 512;
/// Longest name of a user, certificate, library or prefix that is kept in full.
pub(crate) const NAME_BYTES_MAX: usize = 128;

/// Cuts a long name, and marks the cut so that the rest is not mistaken for another name.
pub(crate) fn shorten(name: &str) -> std::borrow::Cow<'_, str> {
    if name.len() <= NAME_BYTES_MAX {
        return name.into();
    }
    let start = (0..=NAME_BYTES_MAX).rev().find_map(|end| name.get(..end));
    format!("{}…", start.unwrap_or_default()).into()
}

/// A name that has a share of a table. A hash, because two names that collide only share their room.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Party(u64);

impl Party {
    pub(crate) fn new(name: &[u8]) -> Party {
        Party(BuildHasherDefault::<DefaultHasher>::default().hash_one(name))
    }
}
