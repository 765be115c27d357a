//! Requests and responses of calls, between the bytes of a connection and the messages of a handler.

pub(crate) mod chunked;
pub(crate) mod decoded_size;
pub(crate) mod grpc_body;
pub(crate) mod json_memory;
pub(crate) mod large_txns;
pub(crate) mod long_lived_body;
pub(crate) mod request_body;
pub(crate) mod responses;
pub(crate) mod small_codec;
pub(crate) mod unary;
