//! Tests of the hub's public interface: scripts with recorded output, and the guarantees under random operations.

mod audience;
mod costs;
mod guarantees;
mod many;
mod overtaken;
mod reserve;
mod script;
mod together;
mod traffic;
mod world;
