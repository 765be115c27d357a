//! Types shared by all crates: ids, revisions, key ranges, commands, responses and rejections. Contains no storage,
//! raft, time or socket code.
//!
//! A [`Command`] is what the log contains, and a [`Response`] or [`Rejection`] is what it returns. The messages of
//! `proto/` are in [`pb`].

mod change_tag;
mod command;
mod finding;
mod id;
mod key_range;
mod member_event;
mod rejection;
mod response;
mod revision;
pub mod sentences;
mod service;
mod stored;
mod v2_request;

/// Messages of proto/. See build.rs for the types of fields with encoded messages.
pub mod pb {
    #![allow(clippy::all, missing_docs)]
    include!(concat!(env!("OUT_DIR"), "/pb.rs"));
}

pub use change_tag::ChangeTag;
pub use command::{Command, DecodeError, Request, RequestKind};
pub use id::{ClusterId, LeaseId, LogIndex, MemberId, Term};
pub use key_range::KeyRange;
pub use member_event::{EventQueue, MemberEvent};
pub use rejection::{Code, Rejection};
pub use response::Response;
pub use revision::{Revision, RevisionKey};
pub use service::service_prefix;
pub use stored::{EventKind, encode_event, encode_key_value, encode_key_value_into, key_value_len};
pub use v2_request::V2Request;
