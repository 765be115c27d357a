//! Contexts of linearizable reads that members running etcd request from this one.
//!
//! A context identifies the response to a read request. This member accepts only contexts of 24 bytes that begin with
//! the ID of their owner and are never reused (see `raft_engine::consensus`). etcd uses 8 bytes, and before 3.7 it
//! reused them. So a context from etcd is embedded in one of ours, and extracted again from the response. Nothing has
//! to be remembered. Requests in the other direction need no translation: etcd returns contexts unchanged.

use super::message::{Entry, Message, kind};
use bytes::Bytes;
use raft_engine::wire::{Malformed, Value, put_bytes};
use std::sync::atomic::{AtomicU64, Ordering};

/// Length of a context from etcd, and the length of ours around it.
const ETCD_BYTES: usize = 8;
const OURS_BYTES: usize = 24;

/// Makes contexts unique. The numbers start again when this process does, but responses to earlier requests belong to
/// an earlier term then, and raft ignores them.
#[derive(Debug, Default)]
pub struct ReadContexts {
    counter: AtomicU64,
}

impl ReadContexts {
    /// Returns a read request from etcd with a context that this member accepts.
    pub fn embed(&self, message: &Message) -> Result<Bytes, Malformed> {
        let context = context_of(message)?;
        if context.len() != ETCD_BYTES {
            return Err("read context has an unexpected length");
        }
        let number = self.counter.fetch_add(1, Ordering::Relaxed);
        let (owner, number) = (message.from.to_be_bytes(), number.to_be_bytes());
        let embedded = [&owner[..], &number[..], &context[..]].concat();
        with_context(message, &embedded)
    }
}

/// Returns a response to a read request with the context that etcd had sent.
pub fn extract(message: &Message) -> Result<Bytes, Malformed> {
    let context = context_of(message)?;
    if context.len() != OURS_BYTES {
        return Err("response to a read that etcd did not request");
    }
    with_context(message, &context[OURS_BYTES - ETCD_BYTES..])
}

fn context_of(message: &Message) -> Result<Bytes, Malformed> {
    match &message.entries[..] {
        [entry] if matches!(message.kind, kind::READ_INDEX | kind::READ_INDEX_RESPONSE) => {
            Ok(Entry::decode(entry.clone())?.data)
        }
        _ => Err("read request without a context"),
    }
}

fn with_context(message: &Message, context: &[u8]) -> Result<Bytes, Malformed> {
    let mut entry = Vec::with_capacity(context.len() + 2);
    put_bytes(&mut entry, 4, context);
    message.replace(7, &Value::Bytes(entry.into()))
}
