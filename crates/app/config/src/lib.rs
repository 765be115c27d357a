//! Flags, variables and configuration files, read into a checked [`Config`].
//!
//! To add a setting, add a row to the table in `flag/table.rs`. That generates its flag, variable, key and help, and a
//! typed field of [`flag::Values`], from which [`Config`] is built.

pub mod address;
pub mod arguments;
mod audit_otlp;
mod audit_settings;
pub mod command_line;
pub mod commands;
mod completion;
mod config;
mod config_file;
mod default_host;
pub mod discover;
pub mod feature;
pub mod flag;
mod help;
mod limit_settings;
mod manual;
mod quotas;
mod readings;
#[cfg(test)]
mod reference;
mod replacement;
pub mod settings;
pub mod sources;
pub mod suggest;
pub mod tls_config;
pub mod trace_settings;
pub mod value;

pub use config::{AutoCompaction, Backup, Config, Engine, Storage};
