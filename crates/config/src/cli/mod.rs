//! The command line of the server: its parser, its commands, and the texts that describe it.

pub mod arguments;
pub mod command_line;
pub mod commands;
pub(crate) mod grammar;
pub(crate) mod help;
pub(crate) mod manual;
pub(crate) mod suggest;
pub(crate) mod usage_error;
