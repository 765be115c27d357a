//! Tests of the public interface.

mod linearizability;
