//! The files of `export` and `import`, for `quoratectl` and the console. docs/undo.md describes the formats.
//!
//! Files are read and written as streams. Each format's reader hands its entries to a builder, which sorts them on disk
//! and checks the whole file before anything is written. A member does that in a child process. All items are internal.

mod buffer;
mod bugs;
mod contents;
mod diagnosis;
mod encoding;
mod env;
mod format;
#[cfg(target_os = "linux")]
mod isolation;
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
mod toml_events;
mod upload;
mod writer;
mod yaml;
mod yaml_aliases;
mod yaml_directives;
mod yaml_events;

#[cfg(target_os = "linux")]
#[doc(hidden)]
pub use isolation::{ParserLimits, enable_import_previews, parser_bytes};
#[doc(hidden)]
pub use {
    bugs::FileBug,
    contents::Contents,
    format::Format,
    options::{Nesting, Options},
    preview::PreviewError,
    read::read,
    syntax::Syntax,
    upload::Upload,
    writer::Writer,
};
