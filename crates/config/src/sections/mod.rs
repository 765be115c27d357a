//! The settings of single features, each with its own types and checks.

pub(crate) mod audit_otlp;
pub(crate) mod audit_settings;
pub mod discover;
pub mod feature;
pub(crate) mod limit_settings;
pub(crate) mod quotas;
pub(crate) mod replacement;
pub mod tls_config;
pub mod trace_settings;
