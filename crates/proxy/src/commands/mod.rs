//! The commands `quorate gateway` and `quorate grpc-proxy`.

pub mod gateway_command;
pub mod grpc_proxy_command;
mod runtime;
mod tcp_proxy;
