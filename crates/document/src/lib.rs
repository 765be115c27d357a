//! The readers of configuration files, which `quoratectl import`, the console and the Rust client's `config` share.
//!
//! A reader passes the leaves of a document to a sink as it finds them. It fails only if the file is invalid or too large,
//! and reports what merely looks wrong as a warning. An import refuses the ambiguous ones, and the client logs them. No error or warning contains a value, which may be a password. All
//! items are internal.

mod bugs;
#[cfg(feature = "decode")]
mod decode;
mod diagnosis;
mod env;
mod format;
pub mod json;
mod lines;
mod options;
mod path;
mod properties;
mod read;
mod sink;
mod slips;
mod toml;
mod toml_events;
pub mod yaml;
mod yaml_aliases;
mod yaml_directives;
mod yaml_events;

#[cfg(feature = "decode")]
pub use decode::{decode, text};
pub use {
    bugs::FileBug,
    diagnosis::{explain, syntax_error},
    format::{Format, is_assignment, is_section, is_word},
    lines::{beginnings, first_line},
    options::{Layout, Options},
    path::{Path, Step},
    read::{check_conflicts, find_slip, read, start},
    sink::{Concern, Leaf, Sink, State, Warning},
};
