//! Tests of the public interface.

mod otlp;
