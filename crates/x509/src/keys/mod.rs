//! Keys, and the algorithms of their signatures.

pub mod curve;
pub mod library;
pub mod private_key;
pub mod public_key;
#[cfg_attr(not(feature = "all-keys"), path = "rare_left_out.rs")]
pub(crate) mod rare;
pub mod scheme;
