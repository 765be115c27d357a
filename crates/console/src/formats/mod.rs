//! Makes values readable: JSON, protobuf and text.

pub(crate) mod decode;
pub(crate) mod descriptors;
pub(crate) mod document;
pub(crate) mod json;
pub(crate) mod protobuf;
pub(crate) mod text;
