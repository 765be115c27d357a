//! Tests of users, roles, tokens and permission checks.

mod permissions;
mod random;
mod scripts;
mod tokens;
