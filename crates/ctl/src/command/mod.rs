//! The commands, one file each, in the groups of the help.

pub(crate) mod access;
pub(crate) mod args;
pub(crate) mod attribution;
pub(crate) mod check;
mod child_input;
pub(crate) mod cluster;
pub(crate) mod completion;
pub(crate) mod console;
pub(crate) mod coordination;
pub(crate) mod exploration;
pub(crate) mod keys;
pub(crate) mod make_mirror;
mod member_names;
pub(crate) mod migrate;
pub(crate) mod options;
pub(crate) mod site;
pub(crate) mod transfer;
pub(crate) mod version;
