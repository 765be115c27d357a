//! A gRPC client that costs less than the server that it measures.

pub mod caller;
mod endpoint;
pub mod event_loop;
pub mod grpc;
pub mod http2;
pub(crate) mod pool;
pub mod unary;

pub(crate) use endpoint::resolve;
