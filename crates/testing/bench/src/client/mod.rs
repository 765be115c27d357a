//! A gRPC client that costs less than the server that it measures.

pub(crate) mod caller;
mod endpoint;
pub(crate) mod event_loop;
pub(crate) mod grpc;
pub(crate) mod http2;
pub(crate) mod pool;
pub(crate) mod unary;

pub(crate) use endpoint::resolve;
