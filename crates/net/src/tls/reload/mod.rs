//! Follows changes of certificate files while the process runs.

pub mod file_reloader;
pub mod reloading_config;
