//! Makes values readable: JSON, protobuf and text.

pub mod decode;
pub mod descriptors;
pub mod document;
pub mod json;
pub mod protobuf;
pub mod text;
