//! gRPC services and clients generated from proto/. Contains no logic, and no messages except those between peers.

#![allow(clippy::all, missing_docs)]

include!(concat!(env!("OUT_DIR"), "/services.rs"));

pub use model::pb::{authpb, membershippb, mvccpb};

/// The compiled proto/ files, as a serialized `FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
