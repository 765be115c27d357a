//! Parses a user's file in a child process, so that no file can crash a member, use up its memory or keep it busy.
//!
//! The child is a new run of the member's own program. It confines itself, greets its parent, reads the request from standard
//! input, and writes the result of [`crate::key_file::upload`] to standard output.
//!
//! A thread wouldn't do, because a parser can't be paused, and a guard in front of it only approximates its grammar. The
//! member runs `/proc/self/exe`, which still works after an upgrade has replaced the binary. Before the child receives the
//! file, it closes inherited descriptors, sets its resource limits and installs a seccomp filter.
//!
//! The member doesn't trust the result. It buffers it on disk, and loads and checks it after the child has exited, so that
//! the two never need their memory at the same time. `quoratectl` parses in its own process, so the parsers also limit
//! their depth and their work.

mod child;
mod confinement;
mod parent;
mod pipe;
mod program;
mod seccomp;
#[cfg(test)]
mod tests;

pub use child::enable_import_previews;
pub use parent::{ParserLimits, parser_bytes};

/// The child's first argument. Its memory limit and the directory for temporary files follow.
const FLAG: &str = "--internal-parse-upload";
/// Shows that the child is confined, and that it reads files as this version does.
const GREETING: &str = concat!("quorate parser ", env!("CARGO_PKG_VERSION"), "\n");
/// More than twice what a build without optimization needs for the slowest files that we know.
const CPU_SECONDS: u64 = 20;
