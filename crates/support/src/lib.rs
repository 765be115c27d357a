//! Small helpers that several crates need and the standard library lacks, and the switches of failpoints and seeded bugs.

mod backoff;
pub mod failpoint;
pub mod fair_table;
pub mod fs;
pub mod go_duration;
pub mod links;
pub mod member_dir;
pub mod quoting;
mod random;
pub mod seeded_bugs;
mod seeds;
mod settings_error;
mod unsafe_allow;
pub mod varint;

pub use backoff::Backoff;
pub use random::{SplitMix64, mix};
pub use seeds::{repetitions, seeds};
pub use settings_error::SettingsError;
pub use unsafe_allow::{Unsafe, UnsafeAllow};
