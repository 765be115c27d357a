//! Tests of the public interface.

mod differential;
