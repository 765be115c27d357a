//! The list, and the rules for its names.

use crate::built_in;
use crate::engine::{Code, Engine, OpenFn};
use std::fmt;

/// The storage engines that `--storage-backend` can select.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Engines {
    engines: &'static [Engine],
    /// The table of flags needs them as one slice.
    names: &'static [&'static str],
}

impl Engines {
    /// Returns the engines of the stock programs.
    pub fn built_in() -> Engines {
        Engines {
            engines: built_in::ENGINES,
            names: built_in::BUILT_IN_NAMES,
        }
    }

    /// Adds an engine. Call it once for each engine when the program starts, because the list is never freed.
    ///
    /// `open` gets a directory that exists, belongs to this engine alone, and is locked against other processes.
    ///
    /// The name takes the place of [`Backend::name`](storage::Backend::name). It is recorded in each store, so it must never
    /// change, and members whose engines have the same name must be able to open each other's checkpoints.
    ///
    /// # Errors
    /// The name must be new, and have 1 to 32 lowercase ASCII letters, digits and hyphens, beginning with a letter.
    pub fn with(self, name: &'static str, open: OpenFn) -> Result<Engines, NameError> {
        let problem = match self.find(name) {
            Some(_) => "is in the list already",
            None if !startup::engines::is_valid_name(name) => {
                "must have 1 to 32 lowercase ASCII letters, digits and hyphens, and begin with a letter"
            }
            None => {
                let engine = Engine::new(name, Code::Added(open));
                return Ok(Engines {
                    engines: [self.engines, &[engine]].concat().leak(),
                    names: [self.names, &[name]].concat().leak(),
                });
            }
        };
        Err(NameError { name, problem })
    }

    /// Returns all names, including those of engines that this build lacks.
    #[doc(hidden)]
    pub fn names(self) -> &'static [&'static str] {
        self.names
    }

    /// Returns the engine with this name.
    #[doc(hidden)]
    pub fn find(self, name: &str) -> Option<Engine> {
        self.engines.iter().copied().find(|engine| engine.name == name)
    }

    /// Returns the engines whose data outlasts the process, including those that this build lacks.
    #[doc(hidden)]
    pub fn durable(self) -> impl Iterator<Item = &'static Engine> {
        self.engines.iter().filter(|engine| engine.is_durable)
    }

    /// Returns the first durable engine that this build has, or else the default. It serves where no setting chooses.
    #[doc(hidden)]
    pub fn preferred(self) -> &'static Engine {
        let found = self.durable().find(|engine| engine.missing().is_none());
        found.unwrap_or(&self.engines[0])
    }

    /// Returns the names to suggest in place of an engine that this build lacks, as words of a sentence.
    #[doc(hidden)]
    pub fn alternatives_to(self, lacking: Engine) -> String {
        let others = || self.durable().filter(|engine| **engine != lacking);
        let has_any = others().any(|engine| engine.missing().is_none());
        let suggested = others().filter(|engine| !has_any || engine.missing().is_none());
        Vec::from_iter(suggested.map(|engine| engine.name)).join(" or ")
    }
}

impl Default for Engines {
    fn default() -> Engines {
        Engines::built_in()
    }
}

/// The name of an added engine is invalid or taken.
pub struct NameError {
    name: &'static str,
    problem: &'static str,
}

impl fmt::Display for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the storage engine name {:?} {}", self.name, self.problem)
    }
}

/// The same as `Display`, because this is what a `main` that returns the error prints.
impl fmt::Debug for NameError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for NameError {}
