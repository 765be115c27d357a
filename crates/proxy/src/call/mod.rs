//! Passes calls of any method to the cluster, and limits and counts them.

pub(crate) mod forward;
pub(crate) mod messages;
pub(crate) mod metrics;
pub(crate) mod turns;
pub(crate) mod unary;
