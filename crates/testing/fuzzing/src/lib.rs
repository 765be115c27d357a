//! Fuzz targets: one function for each way in which untrusted bytes reach the product. Each accepts any bytes, and
//! fails only by a panic. cargo-fuzz (`crates/testing/fuzz`) calls the functions with inputs that it selects by
//! coverage. The tests of this crate call them with mutations of `seeds/`, which needs no special compiler. Uses only
//! the decoders of the other crates.
//!
//! The targets cover connections, requests, Raft messages, files, imports in each format, settings, certificates and backup
//! objects. Even entries from a malicious leader must not cause a fault, and the resulting store must reopen with the same
//! hash.
//!
//! Each target starts with seeds from Quorate's own encoders. `scripts/test --all` mutates them briefly. For a longer run,
//! use `FUZZ_SECONDS=N QUORATE_SEEDS=M cargo test -p fuzzing`. `scripts/checks/fuzz [TARGET] [SECONDS]` uses libFuzzer with
//! coverage guidance and overflow checks.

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
