//! The tag that makes a transaction part of a bulk operation, such as an import.
//!
//! The tag is the last condition of the transaction. It compares a key's `mod_revision` with a string, which every server
//! takes for 0. So it passes through proxies and the logs of etcd and earlier versions, and changes no result there. The
//! string is `quorate.change:`, the first revision of the operation (8 bytes, big-endian), and the message.
//!
//! The console builds the same condition in `edit.js`.

use crate::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use crate::pb::etcdserverpb::{Compare, TxnRequest};
use bytes::Bytes;

const START: &[u8] = b"quorate.change:";

/// The contents of a tag.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ChangeTag<'a> {
    /// The revision of the operation's first transaction; 0 in that transaction.
    pub first: i64,
    /// The user's description of the operation. Only that of the first transaction counts.
    pub message: &'a str,
}

impl<'a> ChangeTag<'a> {
    /// The size limit of a message. A condition with a longer one is no tag.
    pub const MESSAGE_BYTES_MAX: usize = 512;

    /// Returns the tag of a transaction.
    pub fn of(request: &'a TxnRequest) -> Option<ChangeTag<'a>> {
        let compare = request.compare.last()?;
        let Some(TargetUnion::Value(text)) = &compare.target_union else {
            return None;
        };
        if compare.target != CompareTarget::Mod as i32 {
            return None;
        }
        let (first, message) = text.strip_prefix(START)?.split_first_chunk()?;
        if message.len() > Self::MESSAGE_BYTES_MAX {
            return None;
        }
        Some(ChangeTag {
            first: i64::from_be_bytes(*first),
            message: std::str::from_utf8(message).ok()?,
        })
    }

    /// Returns the tag as a condition, which holds if `exists` is true of `key`.
    pub fn condition(self, key: Bytes, exists: bool) -> Compare {
        let text = [START, &self.first.to_be_bytes(), self.message.as_bytes()].concat();
        let result = if exists {
            CompareResult::Greater
        } else {
            CompareResult::Equal
        };
        Compare {
            result: result as i32,
            target: CompareTarget::Mod as i32,
            key,
            target_union: Some(TargetUnion::Value(text.into())),
            ..Compare::default()
        }
    }
}
