//! The part of `quorate-bench` that other test tools use.

pub mod relay;
