//! Keys, and the algorithms of their signatures.

pub(crate) mod curve;
pub(crate) mod library;
pub(crate) mod private_key;
pub(crate) mod public_key;
#[cfg_attr(not(feature = "all-keys"), path = "rare_left_out.rs")]
pub(crate) mod rare;
pub(crate) mod scheme;
