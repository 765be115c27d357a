//! Commands for authentication, users and roles.

pub mod application;
pub mod auth;
pub mod role;
pub mod user;
