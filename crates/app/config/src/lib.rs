//! Flags, variables and configuration files, read into a checked [`Config`].
//!
//! To add a setting, begin with the table of flags in `flag/table.rs`.

pub mod address;
mod audit_otlp;
mod audit_settings;
pub mod command_line;
pub mod commands;
mod completion;
mod config;
mod config_file;
pub mod discover;
pub mod feature;
pub mod flag;
mod help;
mod limit_settings;
mod manual;
mod quotas;
#[cfg(test)]
mod reference;
mod replacement;
pub mod settings;
pub mod suggest;
pub mod tls_config;
pub mod trace_settings;
pub mod value;

pub use config::{AutoCompaction, Backup, Config, Engine, Storage};
