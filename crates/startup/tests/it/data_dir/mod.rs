//! Directories that neither a start nor the way back to etcd may change. The simulator covers the conversions.

mod machine;
mod quorate;
mod refusals;
mod staging;
