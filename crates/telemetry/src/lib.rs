//! What a member tells its operator: logs, traces, and the clients that it has rejected.

#[cfg(feature = "collector")]
pub mod collector;
pub mod logging;
pub mod otlp;
pub mod rejections;
pub mod traces;
