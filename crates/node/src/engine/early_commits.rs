//! Limits what clients see of a follower that commits before the leader.
//!
//! In etcd, the leader has everything that another member has acknowledged, and requests without a read barrier rely on that.
//! So only the frequent requests are committed early, and the rare ones that inspect the leader wait for them
//! (`handle/early_commits.rs`).

use model::{Command, Request, RequestKind};

/// Returns whether a follower may commit an entry before the leader. Changes of users and roles must not be: the leader would
/// check the next requests against the old ones.
pub(crate) fn is_allowed(entry: &wal::Entry) -> bool {
    let is_frequent = |command: Command| {
        matches!(
            command.request,
            Request::LeaseGrant(_) | Request::LeaseRevoke(_) | Request::Authenticate(_)
        )
    };
    entry.is_normal() && (is_write(&entry.data) || Command::decode(entry.data.clone()).is_ok_and(is_frequent))
}

/// Returns whether an entry begins with the field of a put, a deletion or a transaction. Those need not be decoded twice.
pub(crate) fn is_write(entry: &[u8]) -> bool {
    let kinds = [RequestKind::Put, RequestKind::DeleteRange, RequestKind::Txn];
    entry
        .first()
        .is_some_and(|key| kinds.iter().any(|kind| u32::from(*key >> 3) == *kind as u32))
}
