//! Logical sizes, which are the same for every engine.

/// Sizes in bytes, like those of etcd's database file; see [`crate::Store::sizes`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Sizes {
    /// Size that the quota limits. Grows with every revision and shrinks by [`crate::Store::reset_allocated_size`].
    pub allocated: u64,
    /// Part of `allocated` that holds data. Shrinks when compaction removes versions.
    pub in_use: u64,
}

impl Sizes {
    /// Sizes of an etcd without keys: the pages of a new bbolt file.
    const EMPTY: Sizes = Sizes {
        allocated: 20 << 10,
        in_use: 16 << 10,
    };
    /// Overhead of each version: its key in bbolt (17), the element's header (16), unfilled pages.
    const VERSION_BYTES: u64 = 48;

    /// Returns the accounted size of a version with a KeyValue of this length.
    pub(crate) fn of_version(kv_len: u64) -> u64 {
        kv_len + Sizes::VERSION_BYTES
    }

    pub(crate) fn new(allocated: u64, in_use: u64) -> Sizes {
        Sizes {
            allocated: Sizes::EMPTY.allocated + allocated.max(in_use),
            in_use: Sizes::EMPTY.in_use + in_use,
        }
    }
}
