//! Tests of the public interface.

mod differential;
mod start_diff;
mod compatibility;
