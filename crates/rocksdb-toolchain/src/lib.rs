//! Stops the build with the names of the missing packages if the tools that compile RocksDB are not installed.
//!
//! The check is in the build script. It needs a crate of its own, because the build script of `storage-rocksdb` runs only
//! after that of `librocksdb-sys`, which panics without libclang.
