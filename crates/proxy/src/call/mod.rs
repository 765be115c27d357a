//! Passes calls of any method to the cluster, and limits and counts them.

pub mod forward;
pub mod messages;
pub mod metrics;
pub mod turns;
pub mod unary;
