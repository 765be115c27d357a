//! Tests of the public interface.

mod recent;
