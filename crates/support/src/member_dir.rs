//! The names in `member`, the directory that holds everything of a member inside its data directory.
//!
//! They are part of the format on disk, so none may change. Only files with these names, or with a temporary name made
//! from one, are ever removed or replaced.

use std::path::{Path, PathBuf};

/// The name of the directory itself.
pub const NAME: &str = "member";

/// The Raft log, unless `--wal-dir` moves it.
pub const WAL: &str = "wal";

/// The directory of etcd's database and `.snap` files.
pub const SNAP: &str = "snap";
/// etcd's database, or the placeholder.
pub const DATABASE: &str = "snap/db";
/// etcd's database after the import.
pub const IMPORTED_DATABASE: &str = "snap/db.imported";
/// The directory that keeps etcd from starting without a database.
pub const ETCD_OBSTACLE: &str = "snap/.touch";

/// The store: a directory, or a link to a [`numbered_store`].
pub const STORE: &str = "store";
/// The link that is about to replace [`STORE`].
pub const NEW_STORE_LINK: &str = "store.link";
/// A store that is being filled.
pub const UNFINISHED_STORE: &str = "store.unfinished";
/// A store that is being removed.
pub const DISCARDED_STORE: &str = "store.discarded";
/// A restored store that waits for the decision to start with it.
pub const RESTORED_STORE: &str = "store.restored";
/// The other files of such a restore.
pub const RESTORING: &str = "restoring";
/// The store that a repair fetches and installs.
pub const FETCHED_STORE: &str = "store.fetched";

/// Checkpoints that are being sent or verified.
pub const SNAPSHOTS: &str = "snapshots";
/// Snapshots that are being received from Quorate.
pub const RECEIVED: &str = "received";
/// Snapshots that are being received from etcd.
pub const RECEIVED_FROM_ETCD: &str = "received-etcd";
/// The directories that a member empties when it starts.
pub const SCRATCH: [&str; 3] = [SNAPSHOTS, RECEIVED, RECEIVED_FROM_ETCD];

/// The state of the last repair.
pub const REPAIR: &str = "repair";
/// The temporary files of a repair that verifies the store.
pub const VERIFYING: &str = "repair.verify";
/// What a repair has set aside. Its number, a dot and the former name follow.
pub const DAMAGED_PREFIX: &str = "damaged.";

/// The member's founding.
pub const FOUNDING: &str = "founding";
/// The peer URLs at which a member without data has met its cluster.
pub const PEERS: &str = "peers";
/// The member's origin, lineage and last known peers.
pub const HISTORY: &str = "history";
/// The other histories that the member meets.
pub const RIVALS: &str = "rivals";
/// The times at which other members were absent.
pub const ABSENCES: &str = "absences";
/// Keeps a member from starting after it has yielded to another history.
pub const SUPERSEDED: &str = "superseded";

/// An operator's choice for the member's history.
pub const KEPT: &str = "kept";
/// A promotion that has begun.
pub const PROMOTION: &str = "promotion";
/// The request of `quorateutl member force`.
pub const FORCE: &str = "force";
/// The state for which that request was made.
pub const FORCE_STATE: &str = "force-state";
/// The request for a new password of `root`.
pub const ROOT_PASSWORD: &str = "root-password";
/// The loss of log entries that an operator has accepted.
pub const ACCEPTED_LOSS: &str = "accepted-loss";
/// The plan of the restore that has created the data.
pub const RESTORE_PLAN: &str = "restore-plan";

/// The keys with which members prove who they are.
pub const PEER_KEYS: &str = "peer-keys";
/// The tokens of logins.
pub const TOKENS: &str = "tokens";
/// The remaining times of the leases.
pub const LEASE_TIMES: &str = "lease-times";
/// The ages of revisions, for the automatic compaction.
pub const HISTORY_AGES: &str = "history-ages";
/// The quota that the member has taken from its voters.
pub const INHERITED_QUOTA: &str = "inherited-quota";
/// The events of the timeline.
pub const EVENTS: &str = "events";
/// The authors of recent changes.
pub const AUTHORS: &str = "authors";

/// Returns the path of `member` in a data directory.
pub fn path(data_dir: &Path) -> PathBuf {
    data_dir.join(NAME)
}

/// Returns the path of one of this module's names in a data directory.
pub fn join(data_dir: &Path, name: &str) -> PathBuf {
    path(data_dir).join(name)
}

/// Returns the name `store.N`. Each installed snapshot, repair and conversion takes the next number.
pub fn numbered_store(number: u64) -> String {
    format!("{STORE}.{number}")
}

/// Returns N of the name `store.N`.
pub fn store_number(name: &str) -> Option<u64> {
    name.strip_prefix(STORE)?.strip_prefix('.')?.parse().ok()
}

/// Returns whether a name is that of a complete store, or of the link to one.
pub fn is_store(name: &str) -> bool {
    name == STORE || store_number(name).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a member starts with a store that was never completed.
    #[test]
    fn only_complete_stores_count() {
        assert_eq!(store_number(&numbered_store(7)), Some(7));
        assert!(is_store("store") && is_store("store.7"));
        for name in [
            NEW_STORE_LINK,
            UNFINISHED_STORE,
            DISCARDED_STORE,
            RESTORED_STORE,
            FETCHED_STORE,
            "store7",
        ] {
            assert!(!is_store(name), "{name}");
        }
    }
}
