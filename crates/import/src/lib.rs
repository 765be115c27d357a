//! Brings keys into a running cluster: from configuration files, exports, backups and old revisions.

pub mod key_file;
pub mod prefix;
