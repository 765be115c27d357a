//! The files that keep the recent past over a restart.

pub(crate) mod authors_file;
pub(crate) mod events_file;
pub(crate) mod side_file;
