//! The files of `export` and `import`, for `quoratectl` and the console. docs/reference/import-formats.md describes the formats.
//!
//! Files are read and written as streams. The readers of the crate `document` hand their entries to a builder, which
//! sorts them on disk and checks the whole file before anything is written. A member does that in a child process. All items
//! are internal.

mod buffer;
mod bugs;
mod contents;
mod format;
mod guards;
#[cfg(target_os = "linux")]
mod isolation;
mod joints;
mod json;
mod list;
mod merge;
mod options;
mod preview;
mod read;
mod syntax;
#[cfg(test)]
mod tests;
mod upload;
mod writer;
mod yaml;

#[cfg(target_os = "linux")]
pub use isolation::{ParserLimits, enable_import_previews, parser_bytes};
pub use {
    bugs::ImportBug,
    contents::Contents,
    document::{FileBug, Format},
    guards::ReviewError,
    merge::Merger,
    options::{Nesting, Options},
    preview::PreviewError,
    read::read,
    syntax::Syntax,
    upload::Upload,
    writer::{Writer, exported_text},
};
