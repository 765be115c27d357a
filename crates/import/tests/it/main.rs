//! Tests of the public interface.

mod prefix;
