//! A gRPC client that costs less than the server that it measures.

pub mod caller;
pub mod event_loop;
pub mod grpc;
pub mod http2;
pub mod unary;
