//! Runs the contract tests on the engines of this crate, and tests their own features.

mod faulty;
mod memory;
