//! Tests of the store, mostly on the memory backend: scripts, scenarios, and comparison with a model that keeps the
//! whole history.

mod browse;
mod bulk_load;
mod charges;
mod compaction;
mod deleted_keys;
mod engines;
mod faults;
mod gaps;
mod hashes;
mod import;
mod model;
mod old_formats;
mod purge;
mod random;
mod scenarios;
mod scripts;
mod support;
mod usage;
