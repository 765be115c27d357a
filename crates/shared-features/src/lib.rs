//! Lets `quorate`, `quoratectl` and `quorateutl` share their compiled dependencies.
//!
//! `cargo install` resolves features for one program at a time. If a crate such as `libc` gets different features for two
//! programs, everything that depends on it is compiled twice. All three programs depend on this crate, whose manifest turns
//! on the features that would differ. A test in `tidy` names any that are missing.
