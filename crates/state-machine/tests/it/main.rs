//! Tests of the public interface: scripts with recorded output, and properties of random logs.

mod auth;
mod machine;
mod membership;
mod parse;
mod properties;
mod scripts;
mod show;
mod txn_cost;
