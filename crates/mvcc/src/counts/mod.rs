//! Numbers of keys without a scan: the count index, its copies at old revisions, and the usage for quotas.
//!
//! Every range response includes the total number of keys in the range, even if it only returns one page. etcd gets this
//! from an index of all keys, which makes its memory use and startup time grow with the data. The count index only has the
//! first key and the count of each chunk. The counts are stored with each batch, so startup doesn't have to read the keys.
//!
//! The cost is that a write has to read its key first, to find out whether the key is new. For counts at old revisions, a
//! member keeps up to 32 copies of the counts since startup and 32 from before, which share their unchanged parts. It
//! starts from the next newer copy and undoes the changes in between, or else reads the range.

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
