//! Numbers of keys without a scan: the count index, its copies at old revisions, and the usage for quotas.

pub(crate) mod copies;
pub(crate) mod index;
pub(crate) mod index_rows;
mod live_size;
pub(crate) mod page_cache;
pub(crate) mod range_count;
pub(crate) mod rebalance;
pub(crate) mod size_split;
pub(crate) mod splitter;
pub(crate) mod usage;
