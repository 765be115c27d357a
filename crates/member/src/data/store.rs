//! Selection of the storage engine.

use crate::process::system_memory;
use config::Config;
use node::StoreOpener;
use std::sync::Arc;
use storage_engines::{MemoryShares, OpenOptions};

/// Returns an opener for the configured engine, which keeps at most `open_files_max` files open. Fails early if this
/// build does not contain the engine.
pub(crate) fn opener(config: &Config, open_files_max: u16) -> anyhow::Result<StoreOpener> {
    let engine = config.engine;
    if let Some(missing) = engine.missing() {
        anyhow::bail!(
            "this build has no {}: set storage.backend to {}, or build with --features {}",
            engine.title(),
            config.engines.alternatives_to(engine),
            missing.feature
        );
    }
    let mut options = OpenOptions::default();
    (options.memory_bytes, options.open_files_max) = (memory(config).engine, open_files_max);
    Ok(Arc::new(move |dir| engine.open(dir, options)))
}

/// Returns the name of the store's engine if that is not the configured one.
fn other_engine(config: &Config) -> Option<String> {
    // The start reports a directory that cannot be read.
    let store = startup::data_dir::current_store(&config.data_dir).ok()??;
    startup::engines::identify(&store).filter(|found| found != config.engine.name())
}

/// Returns the engine of the store and the configured one, if a conversion would let this build start.
pub(crate) fn pending_conversion(config: &Config) -> Option<(&'static str, &'static str)> {
    let (found, wanted) = (config.engines.find(&other_engine(config)?)?, config.engine);
    (found.is_durable() && wanted.is_durable() && wanted.missing().is_none())
        .then_some((found.name(), wanted.name()))
}

/// Rejects a data directory whose store has another engine than the configured one.
pub(crate) fn check_engine(config: &Config) -> anyhow::Result<()> {
    let Some(found) = other_engine(config) else {
        return Ok(());
    };
    let (known, wanted) = (config.engines.find(&found), config.engine.name());
    let dir = config.data_dir.display();
    let log = config
        .wal_dir
        .as_ref()
        .map(|dir| format!(" --wal-dir {}", dir.display()));
    let change = match known.is_none_or(|known| known.is_durable()) && config.engine.is_durable() {
        false => {
            "replace the member by one with an empty data directory and --initial-cluster-state=existing"
                .to_owned()
        }
        true => format!(
            "convert the directory with `quorateutl convert --data-dir {dir}{} --storage-backend {wanted}`",
            log.unwrap_or_default()
        ),
    };
    if known.is_none() {
        anyhow::bail!(
            "the store in {dir} has the storage engine {found}, which this program lacks; use the builds of quorate and \
             quorateutl that have it, and either start with --storage-backend={found}, or {change}"
        );
    }
    anyhow::bail!(
        "the store in {dir} has the storage engine {found}, but --storage-backend is {wanted}; start with \
         --storage-backend={found}, or {change}"
    )
}

/// Returns a function that measures the free space on the disk of the store.
pub(crate) fn free_bytes(config: &Config) -> impl Fn() -> Option<u64> + use<> {
    let data_dir = config.data_dir.clone();
    move || {
        let disk = rustix::fs::statvfs(&data_dir).ok()?;
        // Some file systems report no size at all.
        (disk.f_blocks > 0).then(|| disk.f_bavail.saturating_mul(disk.f_frsize))
    }
}

/// Returns the memory limits of the engine and the row cache.
pub(crate) fn memory(config: &Config) -> MemoryShares {
    let configured = Some(config.storage_memory_bytes).filter(|bytes| *bytes > 0);
    let default = (system_memory::available() as u64 / 4).max(32 << 20);
    config.engine.divide_memory(configured, default)
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::memory::MemoryBackend;
    use storage_engines::Engines;

    /// Fault: a program without the engine of a store starts empty, repairs it, or has a container convert it.
    #[test]
    fn the_store_of_an_unknown_engine_is_named_and_left_alone() {
        let dir = tempfile::tempdir().unwrap();
        let flags = |engine: &str| {
            [
                format!("--data-dir={}", dir.path().display()),
                format!("--storage-backend={engine}"),
            ]
        };
        let engines = Engines::built_in().with("own", |dir, _| Ok(Arc::new(MemoryBackend::open(dir)?)));
        let own = crate::configure_with(flags("own"), engines.unwrap()).unwrap().0;
        opener(&own, 1).unwrap()(&dir.path().join("member/store")).unwrap();
        check_engine(&own).unwrap();
        for engine in Engines::built_in().names() {
            let stock = crate::configure(flags(engine)).unwrap().0;
            assert_eq!(pending_conversion(&stock), None);
            let error = check_engine(&stock).unwrap_err().to_string();
            assert!(
                error.contains("the storage engine own, which this program lacks"),
                "{error}"
            );
        }
    }
}
