//! The commands that serve connections instead of making load.

pub mod floor;
pub mod relay;
