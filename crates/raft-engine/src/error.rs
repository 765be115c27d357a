//! Errors, grouped by what the caller should do.

use std::path::PathBuf;

/// An error of the state machine or of the log's storage.
pub type MachineError = Box<dyn std::error::Error + Send + Sync>;

/// Reasons why an engine did not start.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The options are invalid.
    #[error("invalid option: {0}")]
    Options(String),
    /// The log and the store do not match, or one of them was restored from an older copy.
    #[error(
        "log and store do not match: {0}. Put back the log and the store from the same point in time, or keep \
         the files and rebuild this member from the others (see docs/operate/members.md#replace-one-member); if there \
         is no other member, restore it from a backup"
    )]
    Contradiction(String),
    /// `Bootstrap::New` or `Join` with a log that has entries, or `Restart` with an empty one.
    #[error("bootstrap mode does not match the log: {0}")]
    Bootstrap(String),
    /// The log could not be written or read.
    #[error("log")]
    Log(#[source] MachineError),
    /// The state machine failed.
    #[error("state machine")]
    Machine(#[source] MachineError),
    /// A directory could not be created or cleaned.
    #[error("snapshot directory {path}")]
    Directory {
        /// The directory.
        path: PathBuf,
        /// The I/O error.
        #[source]
        source: std::io::Error,
    },
    /// A thread could not be started.
    #[error("thread")]
    Thread(#[source] std::io::Error),
}

/// Reasons why a running engine stopped permanently.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// Writing or syncing the log failed. Only a restart can find out what is durable.
    #[error("log: {0}")]
    Log(#[source] MachineError),
    /// The state machine failed to apply, checkpoint or install.
    #[error("state machine: {0}")]
    Machine(#[source] MachineError),
    /// A thread panicked, or an invariant was violated.
    #[error("internal: {0}")]
    Internal(String),
}

/// Reasons why proposals were rejected. None of them will be applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ProposeError {
    /// Too many proposals are queued; try again later.
    #[error("too many proposals are waiting")]
    Overloaded,
    /// A proposal is empty. In the log, an empty entry marks the beginning of a term.
    #[error("proposal is empty")]
    Empty,
    /// A proposal is larger than a log entry may be.
    #[error("proposal is too large")]
    TooLarge,
    /// The engine has stopped.
    #[error("engine stopped")]
    Stopped,
}

/// Reasons why a member cannot tell whether its proposal is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UnknownOutcome {
    /// It was sent to a leader that runs etcd, and that leader was replaced. For a
    /// configuration change, this holds with any leader.
    LeaderChange,
    /// It may be part of a snapshot that this member has received.
    Snapshot,
}

/// Reasons why a read index was not confirmed. The caller may retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The leader changed during the request. The engine does not return this: it asks the next leader.
    #[error("leader changed")]
    LeaderChanged,
    /// There is no leader, and [`Handle::withdraw_waiting`](crate::Handle::withdraw_waiting) was called.
    #[error("no leader")]
    NoLeader,
    /// No leader confirmed the read in time.
    #[error("read timed out")]
    TimedOut,
    /// Too many reads are pending; try again later.
    #[error("too many reads are waiting")]
    Overloaded,
    /// The engine has stopped.
    #[error("engine stopped")]
    Stopped,
}

/// Reasons why leadership was not transferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TransferError {
    /// This member is not the leader.
    #[error("not leader")]
    NotLeader,
    /// The target is not a voter.
    #[error("transferee is not a voter")]
    NotVoter,
    /// The target did not take over within the election timeout.
    #[error("leader transfer timed out")]
    TimedOut,
    /// Another transfer was requested in the meantime, or another member became leader.
    #[error("leader transfer superseded")]
    Superseded,
    /// Too many transfers are queued; try again later.
    #[error("too many leader transfers are queued")]
    Overloaded,
    /// The engine has stopped.
    #[error("engine stopped")]
    Stopped,
}

/// Reasons why a message from a peer was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StepError {
    /// The message is malformed, or no correct member would send it. Close the connection.
    #[error("malformed raft message: {0}")]
    Malformed(&'static str),
    /// The message is addressed to another member.
    #[error("raft message for another member")]
    WrongMember,
    /// The event queue is full. Raft repeats lost messages.
    #[error("raft event queue is full")]
    Overloaded,
    /// The engine has stopped.
    #[error("engine stopped")]
    Stopped,
}
