//! The default list.

use crate::engine::{Code, Engine};
use std::sync::Arc;
use storage::memory::MemoryBackend;

pub(crate) const ENGINES: &[Engine] = &[ROCKSDB, FJALL, MEMORY];

/// The names of the built-in engines, whether or not this build has them.
pub const BUILT_IN_NAMES: &[&str] = &[ROCKSDB.name, FJALL.name, MEMORY.name];

/// The engine of a member whose settings name none. It is the same in every build.
pub const DEFAULT_NAME: &str = ROCKSDB.name;

const ROCKSDB: Engine = Engine {
    title: "RocksDB",
    grows_on_demand: true,
    is_immutable: |file| file.extension().is_some_and(|extension| extension == "sst"),
    ..Engine::new("rocksdb", ROCKSDB_CODE)
};

#[cfg(feature = "rocksdb")]
const ROCKSDB_CODE: Code = Code::BuiltIn(|dir, options| {
    let default = storage_rocksdb::Options::default();
    let options = storage_rocksdb::Options {
        memory_bytes: usize::try_from(options.memory_bytes).unwrap_or(usize::MAX),
        open_files_max: options.open_files_max,
        background_bytes_per_second: default
            .background_bytes_per_second
            .filter(|_| options.shares_disk),
        ..default
    };
    storage_rocksdb::open(dir, options)
});

#[cfg(not(feature = "rocksdb"))]
const ROCKSDB_CODE: Code = Code::Missing(crate::Missing {
    feature: "rocksdb",
    utl_command: None,
});

const FJALL: Engine = Engine {
    is_immutable: |file| file.parent().is_some_and(|dir| dir.ends_with("tables")),
    ..Engine::new("fjall", FJALL_CODE)
};

#[cfg(feature = "fjall")]
const FJALL_CODE: Code = Code::BuiltIn(|dir, options| {
    let options = storage_fjall::Options {
        memory_bytes: options.memory_bytes,
        open_files_max: options.open_files_max,
        ..storage_fjall::Options::default()
    };
    storage_fjall::open(dir, options)
});

#[cfg(not(feature = "fjall"))]
const FJALL_CODE: Code = Code::Missing(crate::Missing {
    feature: "fjall-engine",
    utl_command: Some("cargo build --release -p utl"),
});

const MEMORY: Engine = Engine {
    is_durable: false,
    ..Engine::new(
        "memory",
        Code::BuiltIn(|dir, _| Ok(Arc::new(MemoryBackend::open(dir)?))),
    )
};
