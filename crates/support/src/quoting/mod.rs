//! Quotes text that a client has chosen, so that it is bounded, cannot control a terminal, and cannot pass for our own
//! words. All items are internal to our programs.

mod controls;
mod name;
mod shorten;

pub use controls::{escape, escape_json};
pub use name::Name;
pub use shorten::shorten;
