//! The commands that serve connections instead of making load.

pub(crate) mod floor;
pub(crate) mod relay;
