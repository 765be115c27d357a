//! Selection of the storage engine.

use crate::process::system_memory;
use config::{Config, Engine, Storage};
use node::StoreOpener;
use std::sync::Arc;

/// Default memory limit of the engines that always take all of it.
const FIXED_MEMORY_BYTES: u64 = 96 << 20;

/// Returns an opener for the configured engine, which keeps at most `open_files_max` files open. Fails early if this
/// build does not contain the engine.
pub fn opener(storage: Storage, open_files_max: u16) -> anyhow::Result<StoreOpener> {
    match storage.engine {
        Engine::RocksDb => rocksdb(memory_bytes(storage), open_files_max),
        Engine::Fjall => fjall(memory_bytes(storage), open_files_max),
        Engine::Memory => Ok(Arc::new(|dir| {
            storage::memory::MemoryBackend::open(dir)
                .map(|store| Arc::new(store) as Arc<dyn storage::Backend>)
        })),
    }
}

/// Returns the name of an engine as `--storage-backend` spells it.
pub fn name(engine: Engine) -> &'static str {
    match engine {
        Engine::RocksDb => "rocksdb",
        Engine::Fjall => "fjall",
        Engine::Memory => "memory",
    }
}

/// Returns the engine of the store and the configured one, if they differ.
fn mismatch(config: &Config) -> Option<(&'static str, &'static str)> {
    // The start reports a directory that cannot be read.
    let store = startup::data_dir::current_store(&config.data_dir).ok()??;
    let found = startup::engines::detect(&store)?;
    let wanted = name(config.storage.engine);
    (found != wanted).then_some((found, wanted))
}

/// Returns the engine of the store and the configured one, if a conversion would let this build start.
pub fn pending_conversion(config: &Config) -> Option<(&'static str, &'static str)> {
    mismatch(config)
        .filter(|&(found, wanted)| ![found, wanted].contains(&"memory") && opener(config.storage, 1).is_ok())
}

/// Rejects a data directory whose store has another engine than the configured one.
pub fn check_engine(config: &Config) -> anyhow::Result<()> {
    let Some((found, wanted)) = mismatch(config) else {
        return Ok(());
    };
    let dir = config.data_dir.display();
    let log = config
        .wal_dir
        .as_ref()
        .map(|dir| format!(" --wal-dir {}", dir.display()));
    let change = match found == "memory" || wanted == "memory" {
        true => "replace the member by one with an empty data directory and --initial-cluster-state=existing"
            .to_owned(),
        false => format!(
            "convert the directory with `quorateutl convert --data-dir {dir}{} --storage-backend {wanted}`",
            log.unwrap_or_default()
        ),
    };
    anyhow::bail!(
        "the store in {dir} has the storage engine {found}, but --storage-backend is {wanted}; start with \
         --storage-backend={found}, or {change}"
    )
}

/// Returns the size of the row cache. Only RocksDB gives up its own memory for it.
pub fn row_cache_bytes(storage: Storage) -> usize {
    match storage.engine {
        #[cfg(feature = "rocksdb-engine")]
        Engine::RocksDb => {
            storage_rocksdb::reservable_bytes(usize::try_from(memory_bytes(storage)).unwrap_or(usize::MAX))
        }
        _ => 0,
    }
}

/// Returns the configured limit, or its default. Only RocksDB takes less than its limit while the store is small.
fn memory_bytes(storage: Storage) -> u64 {
    let share = (system_memory::available() as u64 / 4).max(32 << 20);
    match (storage.memory_bytes, storage.engine) {
        (0, Engine::RocksDb) => share,
        (0, Engine::Fjall | Engine::Memory) => FIXED_MEMORY_BYTES.min(share),
        (bytes, _) => bytes,
    }
}

#[cfg(feature = "rocksdb-engine")]
fn rocksdb(memory_bytes: u64, open_files_max: u16) -> anyhow::Result<StoreOpener> {
    let options = storage_rocksdb::Options {
        memory_bytes: usize::try_from(memory_bytes).unwrap_or(usize::MAX),
        open_files_max,
        ..storage_rocksdb::Options::default()
    };
    Ok(Arc::new(move |dir| storage_rocksdb::open(dir, options)))
}

#[cfg(not(feature = "rocksdb-engine"))]
fn rocksdb(_memory_bytes: u64, _open_files_max: u16) -> anyhow::Result<StoreOpener> {
    anyhow::bail!("this build has no RocksDB: set storage.backend to fjall, or build with --features rocksdb")
}

#[cfg(feature = "fjall-engine")]
fn fjall(memory_bytes: u64, open_files_max: u16) -> anyhow::Result<StoreOpener> {
    let options = storage_fjall::Options {
        memory_bytes,
        open_files_max,
        ..storage_fjall::Options::default()
    };
    Ok(Arc::new(move |dir| storage_fjall::open(dir, options)))
}

#[cfg(not(feature = "fjall-engine"))]
fn fjall(_memory_bytes: u64, _open_files_max: u16) -> anyhow::Result<StoreOpener> {
    anyhow::bail!(
        "this build has no fjall: set storage.backend to rocksdb, or build with --features fjall-engine"
    )
}
