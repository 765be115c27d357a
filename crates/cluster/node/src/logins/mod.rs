//! Keeps logins working across members, restarts, and changes to other users.

pub(crate) mod overtaken_writes;
pub(crate) mod state;
pub(crate) mod token_exchange;
pub(crate) mod token_file;
