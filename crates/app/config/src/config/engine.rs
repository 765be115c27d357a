//! The selected storage engine, and the released enum for it, which cannot get further variants.

use super::Config;
use crate::settings::Settings;
use storage_engines::Engines;

/// The built-in storage engines.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Engine {
    /// The default.
    RocksDb,
    /// Written in Rust.
    Fjall,
    /// Loses all data when the process ends: for tests and throwaway clusters.
    Memory,
}

impl Engine {
    /// Returns the variant for a name, or else the default.
    pub(super) fn named(name: &str) -> Engine {
        let found = [Engine::Fjall, Engine::Memory]
            .into_iter()
            .find(|engine| engine.name() == name);
        found.unwrap_or(Engine::RocksDb)
    }

    /// Returns the value of `--storage-backend`.
    fn name(self) -> &'static str {
        match self {
            Engine::RocksDb => "rocksdb",
            Engine::Fjall => "fjall",
            Engine::Memory => "memory",
        }
    }
}

/// The engines of the program.
#[derive(Clone, Copy, Debug)]
pub(super) struct Selection {
    list: Engines,
    /// The selected engine, unless [`Engine`] can name it.
    added: Option<storage_engines::Engine>,
}

impl Selection {
    pub(super) fn of(settings: &Settings) -> Selection {
        let selected = settings.engines.find(settings.get("storage-backend"));
        Selection {
            list: settings.engines,
            added: selected.filter(|engine| engine.is_added()),
        }
    }
}

impl Config {
    /// Returns the selected engine. A program may have changed `storage.engine` since the settings were read.
    #[doc(hidden)]
    pub fn engine(&self) -> storage_engines::Engine {
        let built_in = || self.engines.list.find(self.storage.engine.name());
        self.engines
            .added
            .or_else(built_in)
            .expect("every list has the built-in engines")
    }

    /// Returns the engines of the program.
    #[doc(hidden)]
    pub fn engines(&self) -> Engines {
        self.engines.list
    }
}
