//! Tests of the public interface.

mod fair_table;
