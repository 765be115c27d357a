//! Tests of the harness on real servers, with some histories.

mod histories;
mod scripts;
mod termination;
