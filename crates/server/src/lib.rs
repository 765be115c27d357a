//! The server program. `program.rs` reads the command line with the crate `config`, and runs a member with the crate
//! `member`.

#[cfg(feature = "dev")]
#[cfg(feature = "dev")]
mod dev;
mod program;
#[cfg(feature = "jemalloc")]
pub mod allocator;

pub use program::main;
