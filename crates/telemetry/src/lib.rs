//! What a member tells its operator: logs, traces, and the clients that it has rejected.

pub mod traces;
pub mod logging;
pub mod otlp;
pub mod rejections;
#[cfg(feature = "collector")]
pub mod collector;
