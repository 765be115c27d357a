//! What a program knows about an engine before it opens a store.

use std::fmt;
use std::path::Path;
use std::sync::Arc;
use storage::{Backend, Error, Result};

/// Default memory limit of the engines that always take all of it.
const FIXED_MEMORY_BYTES: u64 = 96 << 20;

/// Opens the store in a directory, or creates one if the directory is empty.
pub type OpenFn = fn(&Path, OpenOptions) -> Result<Arc<dyn Backend>>;

/// The resources that an open store may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct OpenOptions {
    /// Memory for caches and unflushed writes together. A member passes the part of `--storage-memory-bytes` that its row
    /// cache leaves.
    pub memory_bytes: u64,
    /// Number of files that may be open at the same time.
    pub open_files_max: u16,
    /// Whether background writes must leave disk bandwidth to a Raft log.
    #[doc(hidden)]
    pub shares_disk: bool,
}

impl Default for OpenOptions {
    fn default() -> OpenOptions {
        OpenOptions {
            memory_bytes: FIXED_MEMORY_BYTES,
            open_files_max: 512,
            shares_disk: true,
        }
    }
}

/// Memory limits in bytes. They can overlap if the engine gives way to the row cache.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MemoryShares {
    /// For [`OpenOptions::memory_bytes`].
    pub engine: u64,
    /// For the row cache.
    pub row_cache: usize,
}

/// How to get a built-in engine that was left out of the build.
#[derive(Clone, Copy, Debug)]
pub struct Missing {
    /// The server's feature for it.
    pub feature: &'static str,
    /// The command that builds `quorateutl` with it, if that needs no further tools.
    pub utl_command: Option<&'static str>,
}

#[derive(Clone, Copy)]
pub(crate) enum Code {
    BuiltIn(OpenFn),
    Added(OpenFn),
    #[allow(dead_code, reason = "a build can have all engines")]
    Missing(Missing),
}

/// An entry of the list of engines.
#[derive(Clone, Copy)]
pub struct Engine {
    pub(crate) name: &'static str,
    pub(crate) title: &'static str,
    pub(crate) code: Code,
    pub(crate) is_durable: bool,
    /// Whether it takes less memory than its limit while the store is small, and leaves room as the row cache grows.
    pub(crate) grows_on_demand: bool,
    pub(crate) is_immutable: fn(&Path) -> bool,
}

impl Engine {
    /// Describes an engine without any special ability.
    pub(crate) const fn new(name: &'static str, code: Code) -> Engine {
        Engine {
            name,
            title: name,
            code,
            is_durable: true,
            grows_on_demand: false,
            is_immutable: |_| false,
        }
    }

    /// Returns the value of `--storage-backend`.
    pub fn name(self) -> &'static str {
        self.name
    }

    /// Returns the name as a sentence spells it.
    pub fn title(self) -> &'static str {
        self.title
    }

    /// Returns whether the data outlasts the process. Only such a store can be converted or restored.
    pub fn is_durable(self) -> bool {
        self.is_durable
    }

    /// Returns how to get the engine if this build lacks it.
    pub fn missing(self) -> Option<Missing> {
        match self.code {
            Code::Missing(missing) => Some(missing),
            Code::BuiltIn(_) | Code::Added(_) => None,
        }
    }

    /// Divides the `configured` memory of a store, or else its `default`, between the engine and the row cache.
    pub fn divide_memory(self, configured: Option<u64>, default: u64) -> MemoryShares {
        let all = configured.unwrap_or(default);
        let row_cache = storage::reservable_bytes(usize::try_from(all).unwrap_or(usize::MAX));
        let engine = match configured {
            _ if self.grows_on_demand => all,
            Some(_) => all - row_cache as u64,
            None => (all - row_cache as u64).min(FIXED_MEMORY_BYTES),
        };
        MemoryShares { engine, row_cache }
    }

    /// Returns whether the engine never writes to this file again, so that a link can stand in for a copy.
    pub fn is_immutable(self, file: &Path) -> bool {
        (self.is_immutable)(file)
    }

    /// Opens or creates the store in `dir`.
    pub fn open(self, dir: &Path, options: OpenOptions) -> Result<Arc<dyn Backend>> {
        match self.code {
            Code::BuiltIn(open) => open(dir, options),
            Code::Added(open) => crate::added::open(self.name, open, dir, options),
            Code::Missing(_) => Err(Error::Open {
                path: dir.display().to_string(),
                reason: format!("this build has no {}", self.title),
            }),
        }
    }
}

/// Names are unique within a list.
impl PartialEq for Engine {
    fn eq(&self, other: &Engine) -> bool {
        self.name == other.name
    }
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

#[cfg(test)]
#[test]
fn every_engine_gets_a_row_cache_within_the_limit() {
    for engine in crate::built_in::ENGINES {
        for (configured, limit) in [(None, 1 << 30), (Some(32 << 20), 32 << 20)] {
            let shares = engine.divide_memory(configured, 1 << 30);
            let apart = u64::from(!engine.grows_on_demand) * shares.row_cache as u64;
            assert!(shares.row_cache as u64 >= limit / 2 && shares.engine + apart <= limit);
        }
    }
}
