//! The storage engines of this program, with the resources of an offline command.

use clap::builder::{PossibleValuesParser, TypedValueParser, ValueParser};
use std::path::Path;
use std::sync::Arc;
use storage::Backend;
use storage_engines::{Engines, OpenOptions};

/// Memory for caches and unflushed data of an open store.
const STORE_BYTES: u64 = 128 << 20;

/// A storage engine with files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Engine {
    entry: &'static storage_engines::Engine,
    /// For the advice in errors.
    list: Engines,
}

impl Engine {
    /// Returns the engine of temporary stores.
    pub(crate) fn temporary(list: Engines) -> Engine {
        let entry = list.preferred();
        Engine { entry, list }
    }

    /// Returns the engine with this name, if it has files.
    pub(crate) fn named(name: &str, list: Engines) -> Option<Engine> {
        let entry = list.durable().find(|engine| engine.name() == name)?;
        Some(Engine { entry, list })
    }

    /// Detects the engine of a store.
    pub(crate) fn of(path: &Path, list: Engines) -> Result<Engine, String> {
        let (found, path) = (startup::engines::identify(path), path.display());
        match found {
            Some(name) if list.find(&name).is_none() => Err(format!(
                "{path} has the storage engine {name}, which this program lacks; use the build of quorateutl that has it"
            )),
            found => found.and_then(|name| Engine::named(&name, list)).ok_or_else(|| {
                let titles = Vec::from_iter(list.durable().map(|engine| engine.title()));
                format!("{path} does not contain a store of {}", titles.join(" or "))
            }),
        }
    }

    /// Returns the parser of `--storage-backend`.
    pub(crate) fn parser(list: Engines) -> ValueParser {
        let names = PossibleValuesParser::new(list.durable().map(|engine| engine.name()));
        names
            .try_map(move |name| Engine::named(&name, list).ok_or("unknown storage engine"))
            .into()
    }

    /// Returns the value of `--storage-backend`.
    pub(crate) fn name(self) -> &'static str {
        self.entry.name()
    }

    /// Returns whether the engine never writes to this file again.
    pub(crate) fn is_immutable(self, file: &Path) -> bool {
        self.entry.is_immutable(file)
    }

    /// Opens or creates a store.
    pub(crate) fn open(self, path: &Path) -> storage::Result<Arc<dyn Backend>> {
        self.open_with(path, true)
    }

    /// Creates the store of a new member. Its log needs no bandwidth yet, so the writes have no rate limit.
    pub(crate) fn create_for_restore(self, path: &Path) -> storage::Result<Arc<dyn Backend>> {
        self.open_with(path, false)
    }

    fn open_with(self, path: &Path, shares_disk: bool) -> storage::Result<Arc<dyn Backend>> {
        if let Some(missing) = self.entry.missing() {
            let build = missing
                .utl_command
                .map(|command| format!(", or build with `{command}`"));
            return Err(storage::Error::Open {
                path: path.display().to_string(),
                reason: format!(
                    "this build has no {}: give --storage-backend {}{}",
                    self.entry.title(),
                    self.list.alternatives_to(*self.entry),
                    build.unwrap_or_default()
                ),
            });
        }
        let mut options = OpenOptions::default();
        (options.memory_bytes, options.shares_disk) = (STORE_BYTES, shares_disk);
        self.entry.open(path, options)
    }
}

/// Returns a function that opens an existing store with the engine that wrote it.
pub(crate) fn opener(list: Engines) -> startup::data_dir::StoreOpener {
    Arc::new(move |path| Engine::of(path, list).map_err(storage::Error::Engine)?.open(path))
}
