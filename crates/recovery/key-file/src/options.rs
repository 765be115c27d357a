//! How a file is to be read.

use crate::format::Format;
use restore_prefix::TempFiles;
use std::io::{Error, Result};
use std::path::PathBuf;

const DEPTH_MAX: usize = 128;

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
    /// The file's name, which suggests its format.
    pub name: PathBuf,
    /// `--format`. It also confirms that a strange file is meant.
    pub format: Option<Format>,
    /// `--prefix`.
    pub prefix: Option<Vec<u8>>,
    /// The prefix for a file that has neither its own nor whole keys.
    pub default_prefix: Vec<u8>,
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
            default_prefix: Vec::new(),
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
    pub(crate) fn check_value(&self, bytes: usize) -> Result<()> {
        if bytes <= self.value_bytes_max {
            return Ok(());
        }
        Err(Error::other(format!(
            "a value is larger than the limit of {} MiB, or lacks its closing quote or bracket. If it is a nested \
             document, --flatten makes a key of each leaf",
            self.value_bytes_max >> 20
        )))
    }

    pub(crate) fn check_total(&self, bytes: u64) -> Result<()> {
        if bytes <= self.total_bytes_max {
            return Ok(());
        }
        Err(Error::other(format!(
            "the keys of this file would take more than the limit of {} MiB",
            self.total_bytes_max >> 20
        )))
    }

    /// Checks that a mapping or a list may begin at this depth.
    pub(crate) fn check_nesting(&self, depth: usize) -> Result<()> {
        if self.nesting == Nesting::Undecided {
            return Err(Error::other(
                "this is a nested document. Add --flatten for one key per leaf, such as db/host, or --as-key NAME to \
                 store the whole file in one key",
            ));
        }
        check_depth(depth)
    }

    /// Returns whether to read the document with this number.
    pub(crate) fn wants_document(&self, number: u32, format: Format) -> Result<bool> {
        match self.document {
            None if number > 1 => Err(Error::other(format!(
                "the file has a second {format} document. Choose one with --document 1 or --document 2, or store the \
                 whole file with --as-key NAME"
            ))),
            wanted => Ok(wanted.unwrap_or(1) == number),
        }
    }
}

pub(crate) fn check_depth(depth: usize) -> Result<()> {
    match depth <= DEPTH_MAX {
        true => Ok(()),
        false => Err(Error::other(format!(
            "the document is nested more than {DEPTH_MAX} levels deep"
        ))),
    }
}
