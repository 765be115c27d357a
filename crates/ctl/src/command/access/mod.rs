//! Commands for authentication, users and roles.

pub mod auth;
pub mod role;
pub mod user;
