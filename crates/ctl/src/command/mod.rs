//! The commands, one file each, in the groups of the help.

pub mod access;
pub mod args;
pub(crate) mod attribution;
pub mod check;
mod child_input;
pub mod cluster;
pub mod completion;
pub mod console;
pub mod coordination;
pub mod exploration;
pub mod keys;
pub mod make_mirror;
mod member_names;
pub mod migrate;
pub(crate) mod options;
pub mod site;
pub(crate) mod transfer;
pub(crate) mod version;
