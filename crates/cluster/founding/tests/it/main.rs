//! Tests of the crate `founding`. The simulator covers the agreement on an ID.

mod earlier_versions;
mod seeds;
