//! Targets for the files of a member, and for files that an operator gives to it.

pub(crate) mod backup;
pub(crate) mod certificates;
pub(crate) mod key_files;
pub(crate) mod rows;
pub(crate) mod store;
pub(crate) mod wal;
