//! How a document is to be read.

use crate::format::Format;
use std::io::{Error, Result};

const DEPTH_MAX: usize = 128;

/// The shapes that a sink can take.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Layout {
    /// A mapping of names to single values.
    Flat,
    /// A mapping with nested values.
    Leaves,
    /// Any value. The sink decides what to make of repeated names and of YAML's custom tags.
    Tree,
}

/// The choices and the limits of a reader.
#[derive(Clone, Copy)]
pub struct Options {
    pub layout: Layout,
    /// Which of several documents to read, counted from 1.
    pub document: Option<u32>,
    pub value_bytes_max: usize,
    /// Memory for YAML's anchors, and for one statement of TOML.
    pub held_bytes_max: usize,
    /// The size to which aliases and long paths may multiply that of the file.
    pub total_bytes_max: u64,
}

impl Options {
    pub fn check_value(&self, bytes: usize) -> Result<()> {
        if bytes <= self.value_bytes_max {
            return Ok(());
        }
        Err(Error::other(format!(
            "a value is larger than the limit of {} MiB, or lacks its closing quote or bracket. If it is a nested \
             document, --flatten makes a key of each leaf",
            self.value_bytes_max >> 20
        )))
    }

    pub fn check_total(&self, bytes: u64) -> Result<()> {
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
        if self.layout == Layout::Flat {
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
            None if number > 1 && self.layout == Layout::Tree => {
                Err(Error::other(format!("there is a second {format} document")))
            }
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
