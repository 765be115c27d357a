//! How a file is to be read.

use crate::prefix::TempFiles;
use document::{Format, Layout};
use std::path::PathBuf;

/// What becomes of a nested document.
#[derive(Clone, PartialEq, Eq, Default)]
pub enum Nesting {
    /// The user has not said. Nested JSON values are stored as text, and other nested documents are refused.
    #[default]
    Undecided,
    /// One key for each leaf.
    Flatten,
    /// The whole file is the value of this name.
    AsKey(Vec<u8>),
}

/// The flags of an import, and its limits.
#[derive(Clone)]
pub struct Options {
    /// The file's name, which tells its format.
    pub name: PathBuf,
    /// `--format`.
    pub format: Option<Format>,
    /// `--prefix`.
    pub prefix: Option<Vec<u8>>,
    /// Whether an export of a folder under `prefix` keeps its keys where they were, instead of moving them up.
    pub keeps_nested_exports: bool,
    /// `--exact-prefix`.
    pub exact_prefix: bool,
    pub nesting: Nesting,
    /// `--document`, counted from 1.
    pub document: Option<u32>,
    pub value_bytes_max: usize,
    /// Memory for YAML's anchors, and for one statement of TOML.
    pub held_bytes_max: usize,
    /// The size of all keys and values together. Aliases and long paths can multiply that of the file.
    pub total_bytes_max: u64,
    pub temp_files: TempFiles,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            name: PathBuf::new(),
            format: None,
            prefix: None,
            keeps_nested_exports: false,
            exact_prefix: false,
            nesting: Nesting::Undecided,
            document: None,
            value_bytes_max: 16 << 20,
            held_bytes_max: 32 << 20,
            total_bytes_max: u64::MAX,
            temp_files: TempFiles::new(&std::env::temp_dir()),
        }
    }
}

impl Options {
    /// Returns the options of the readers.
    pub(crate) fn for_readers(&self) -> document::Options {
        document::Options {
            layout: match self.nesting {
                Nesting::Undecided => Layout::Flat,
                Nesting::Flatten | Nesting::AsKey(_) => Layout::Leaves,
            },
            document: self.document,
            value_bytes_max: self.value_bytes_max,
            held_bytes_max: self.held_bytes_max,
            total_bytes_max: self.total_bytes_max,
        }
    }
}
