//! The bytes of messages and of configuration changes, which are those of etcd.
//!
//! # Borrowed fields
//!
//! Raft messages use etcd's `raftpb.Message`. Some features store data in fields that Raft leaves empty for that message
//! type. etcd ignores those fields, so these features need no negotiation. Values must stay below 2^62,
//! or the receiver closes the connection.
//!
//! | Message | Field | Content | Code in `consensus/` |
//! | --- | --- | --- | --- |
//! | append, heartbeat, snapshot | `reject_hint`, bit 0 | the leader accepts bound proposals | `proposals/forwarding.rs` |
//! | append without entries | `reject_hint`, bit 1 | `index` is a grant (the receiver may commit up to it), which gets no response | `replication/grants.rs` |
//! | heartbeat, snapshot | `log_term`, `index` | boot ID of the follower, and the last sequence number received from it | |
//! | heartbeat | `reject_hint`, bit 1 | bits 2 and 3 are a report | `health/reports.rs` |
//! | | bit 2 | the leader commits and applies in time | |
//! | | bit 3 | the leader can't commit without the receiver | |
//! | | bit 4 | the receiver may send term queries | `replication/round_trips.rs` |
//! | | bits 12 to 27 | the round trip to the receiver, in units of 0.1 ms | |
//! | | `context` | the newest round of reads, and the leader's time in microseconds, 8 bytes each. The response returns it | |
//! | | `reject_hint`, bit 5 | the leader reads receipts, and sends new entries to the receiver at once | `replication/receipts.rs` |
//! | heartbeat response | `reject_hint`, bit 0 | the follower's state machine lags | `health/apply_lag.rs` |
//! | | bit 1 | the other bits are a report | `health/reports.rs` |
//! | | bit 2 | it recently transferred leadership because its disks were slow | |
//! | | bit 3 | its last term as leader ended with a requested transfer | |
//! | | bit 4 | it can't accept more entries or a snapshot | |
//! | | bit 5 | it accepts grants and answers term queries | |
//! | | bit 6, also in acknowledgments | a window of entries waits for its state machine, so the leader pauses the backlog | `replication/pacing.rs` |
//! | | bits 12 to 27 | its leader priority | |
//! | | bits 28 to 59 | expected duration of its syncs and applies, in milliseconds | |
//! | | `log_term`, `index` | a receipt: the last entry in its memory, while a write is slow | `replication/receipts.rs` |
//! | acknowledgment | `reject_hint`, bit 7 | the follower has no watchers | `replication/commit_notices.rs` |
//! | read index, and its response | the one entry | member ID, boot ID and a counter, 8 bytes each | `reads/queue.rs` |
//! | | `reject_hint`, bit 0 | a term query to a follower, or its response | `reads/messages.rs` |
//! | read index | `log_term` | the reader's term. Without it, the response waits for a round of heartbeats | |
//! | | `reject_hint`, bit 1 | the reader has sent term queries | |
//! | read index response | `commit` | the read index, if it is above the commit index in `index` | |
//! | | `reject_hint`, bit 2 | the read index is a grant | |
//! | | `context`, `log_term` | up to eight voters, and how many of them must respond to the term query with this term | |
//! | vote | `context` | the configuration change with which the candidate must begin its term | `election/lost_tail.rs` |
//! | snapshot | `data` | a token of the sender. The state travels as files | `log/memory.rs` |
//!
//! Quorate adds one message type. Type 64 is a bound proposal, which is only valid in its `term`. `log_term` is the
//! sender's boot ID, `index` is the sequence number of the first entry, and `commit` is the sequence number of the sender's
//! oldest pending proposal. etcd rejects this type, so a follower only sends it to a leader that has
//! set bit 0.

pub(crate) mod change;
pub(crate) mod configuration;
pub(crate) mod message;
pub mod wire;
