//! The server program. `program.rs` reads the command line with the crate `config`, and runs a member with the crate
//! `member`.

#[cfg(feature = "jemalloc")]
pub mod allocator;
#[cfg(feature = "dev")]
#[cfg(feature = "dev")]
mod dev;
mod program;

pub use program::main;
