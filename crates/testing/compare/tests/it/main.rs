//! Tests of the public interface.

mod compatibility;
mod differential;
mod start_diff;
