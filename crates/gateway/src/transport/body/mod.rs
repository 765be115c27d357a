//! Bodies of requests and responses: their gRPC frames, compression, and limits.

pub(crate) mod chunked_bytes;
pub(crate) mod client_body;
pub(crate) mod grpc_frames;
pub(crate) mod gzip;
pub(crate) mod limited_body;
mod time_share;
