//! Brings keys into a running cluster: from configuration files, exports, backups and old revisions.

pub mod prefix;
pub mod key_file;
