//! Tests of the public interface: scripts with recorded output, and properties of random logs.

mod machine;
mod parse;
mod properties;
mod scripts;
mod show;
mod txn_cost;
mod auth;
mod membership;
