//! Keys, and the algorithms of their signatures.

pub mod curve;
pub mod library;
pub mod private_key;
pub mod public_key;
pub mod scheme;
