//! gRPC services and clients generated from proto/. Contains no messages except those between peers.
//! [`methods`] has the table of all methods that clients can call.

#![allow(clippy::all, missing_docs)]

pub mod methods;
pub mod outcome;
pub mod status;
pub mod status_login;

include!(concat!(env!("OUT_DIR"), "/services.rs"));

pub use model::pb::{authpb, membershippb, mvccpb};

/// The compiled proto/ files, as a serialized `FileDescriptorSet`.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));
