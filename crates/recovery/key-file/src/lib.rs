//! The files of `export` and `import`, for `quoratectl` and the console. docs/undo.md describes the formats.
//!
//! Files are read and written as streams. Each format's reader hands its entries to a builder, which sorts them on disk
//! and checks the whole file before anything is written. All items are internal.

mod bugs;
mod contents;
mod diagnosis;
mod encoding;
mod env;
mod format;
mod json;
mod lines;
mod options;
mod preview;
mod properties;
mod read;
mod syntax;
#[cfg(test)]
mod tests;
mod toml;
mod writer;
mod yaml;
mod yaml_aliases;
mod yaml_events;

#[doc(hidden)]
pub use {
    bugs::FileBug,
    contents::Contents,
    format::Format,
    options::{Nesting, Options},
    preview::{PreviewError, Previewer},
    read::read,
    syntax::Syntax,
    writer::Writer,
};
