//! Tests of users, roles, tokens and permission checks.

mod cluster;
mod cluster_member;
mod floods;
mod permissions;
mod random;
mod scripts;
mod shared_roles;
mod tokens;
