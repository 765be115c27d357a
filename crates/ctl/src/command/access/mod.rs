//! Commands for authentication, users and roles.

mod application;
pub mod auth;
pub mod role;
pub mod user;
