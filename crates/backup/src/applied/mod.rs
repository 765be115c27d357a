//! The applied log in memory, with its checksums and times. The apply thread adds to it, and the uploader reads it.

mod backlog;
mod checksums;
pub(crate) mod clock;
pub(crate) mod log_buffer;
pub(crate) mod state;
pub(crate) mod timing;
