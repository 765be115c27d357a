//! Translation of raft messages between etcd and this member. Almost all of them are equal.

use super::guard::{self, Reason};
use super::message::{Message, kind};
use super::read_context::{ReadContexts, extract};
use bytes::Bytes;
use state_machine::membership::Version;

/// Returns a message from etcd as the raft engine accepts it, `None` if it has no meaning here, or the reason why it is
/// invalid.
pub fn from_etcd(message: &Message, contexts: &ReadContexts) -> Result<Option<Bytes>, Reason> {
    match message.kind {
        kind::READ_INDEX => contexts.embed(message).map(Some),
        // Snapshots arrive in requests of their own, because they have a database.
        kind::SNAPSHOT => Err("snapshot without a database"),
        // A request to transfer leadership that a former leader passes on, and types that stay within a member.
        other if (10..kind::TIMEOUT_NOW).contains(&other) => Ok(None),
        other if !(kind::PROPOSE..=kind::PRE_VOTE_RESPONSE).contains(&other) => Ok(None),
        _ => Ok(Some(message.encoded().clone())),
    }
}

/// Returns a message of the raft engine as etcd expects it, or the reason why it must not be sent.
pub fn to_etcd(message: Message, etcd: Version) -> Result<Message, Reason> {
    guard::check(&message, etcd)?;
    match message.kind {
        kind::READ_INDEX_RESPONSE => Message::decode(extract(&message)?),
        _ => Ok(message),
    }
}
