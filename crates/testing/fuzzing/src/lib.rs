//! Fuzz targets: one function for each way in which untrusted bytes reach the product. Each accepts any bytes, and
//! fails only by a panic. cargo-fuzz (`crates/testing/fuzz`) calls the functions with inputs that it selects by
//! coverage. The tests of this crate call them with mutations of `seeds/`, which needs no special compiler. Uses only
//! the decoders of the other crates.

mod continuous_backup;
mod files;
mod mutate;
mod network;
mod scratch;
mod seeds;
mod targets;
mod texts;
mod wire;

pub use mutate::Mutator;
pub use seeds::seeds;
pub use targets::{TARGETS, Target, target};
