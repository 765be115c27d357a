//! Flags, variables and configuration files, read into a checked [`Config`].
//!
//! To add a setting, add a row to the table in `flag/table.rs`. That generates its flag, variable, key and help, and a
//! typed field of [`flag::Values`], from which [`Config`] is built. `config/owners.rs` puts the values for the node and
//! the gateway into their options. CONTRIBUTING.md has the steps.

pub mod address;
mod cli;
mod config;
mod config_file;
mod default_host;
pub mod flag;
mod ignored;
mod protection;
#[cfg(test)]
mod reference;
mod sections;
pub mod settings;
#[cfg(test)]
mod settings_page;
pub mod sources;
pub mod value;
mod volumes;

pub use cli::{arguments, command_line, commands};
pub use config::{Backup, Config};
pub use sections::{discover, feature, tls_config, trace_settings};
