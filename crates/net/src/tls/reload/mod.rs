//! Follows changes of certificate files while the process runs.

pub(crate) mod file_reloader;
pub(crate) mod reloading_config;
