//! The state machine the log is applied to.

use std::path::Path;

use bytes::Bytes;

use crate::{ConfChange, Configuration, EntryRange, MachineError};

/// The replicated state. The apply thread calls all methods, one at a time, in log order. Only
/// [`Engine::start`](crate::Engine::start) calls some of them before that thread runs.
///
/// An `Err` always means a fault of this member, never the rejection of a command: the engine stops and acknowledges
/// nothing more.
pub trait StateMachine: Send + 'static {
    /// Returns the position of the last applied entry and the configuration as of that entry. All zero and empty for a
    /// new store.
    fn applied(&self) -> AppliedPosition;

    /// Applies a group of committed entries as one atomic batch that also stores the new [`AppliedPosition`]. The
    /// indices are contiguous and start at `applied().index + 1`. The group holds everything that was queued, within
    /// limits.
    ///
    /// A configuration change is always the last entry of its group, and the machine decides about it. With
    /// [`ConfChangeResult::Accepted`] it must have stored the resulting configuration in the same batch; with
    /// [`ConfChangeResult::Rejected`] it must have kept the old one. For groups without a change, return `Accepted`.
    fn apply(&mut self, group: Vec<CommittedEntry>) -> Result<ConfChangeResult, MachineError>;

    /// Returns the highest applied index that would survive a crash now. The log up to it is not needed for replay.
    fn durable(&self) -> u64;

    /// Asks the machine to make the applied state durable soon, without waiting for it. Called when the log that must
    /// be kept for replay exceeds its limit.
    fn request_flush(&mut self) {}

    /// Returns whether the machine implements [`hold_writes`](Self::hold_writes). It then gets committed entries without
    /// waiting for this member's disk.
    fn can_hold_writes(&self) -> bool {
        false
    }

    /// Returns the test for entries that a follower may commit and apply before the leader does, which saves it a round trip.
    fn early_commits(&self) -> fn(&wal::Entry) -> bool {
        |_| false
    }

    /// Announces that the next group is not durable in this member's log. Readers must see it, but neither it nor a later
    /// write may reach the disk before it is released: a state that is ahead of its log cannot restart.
    fn hold_writes(&mut self, _group: EntryRange) {}

    /// Returns a lower limit than the engine's own for the bytes of entries that wait for the leader or for a quorum. Twice
    /// as many may wait for the disk or for this machine.
    #[doc(hidden)]
    fn window_bytes(&self) -> u64 {
        u64::MAX
    }

    /// Returns the last entries of a held group, which [`apply`](Self::apply) has left out because their writes are too
    /// large to hold. The machine gets them again when they are durable. A machine that is being stopped may leave out the end
    /// of any group, and must then leave out all later entries.
    #[doc(hidden)]
    fn take_deferred(&mut self) -> Vec<CommittedEntry> {
        Vec::new()
    }

    /// Releases the groups that end at index `durable` or before. All are released before a checkpoint or an installation.
    fn release_writes(&mut self, _durable: u64) -> Result<(), MachineError> {
        Ok(())
    }

    /// Writes a copy of the state exactly as of [`applied`](Self::applied) into `dir`, which does not exist yet, though
    /// its parent does. Runs between two groups, so it must be cheap (hard links).
    fn checkpoint(&mut self, dir: &Path) -> Result<(), MachineError>;

    /// Replaces the whole state by the files in `dir`, a checkpoint that another member took at `snapshot`. Must be
    /// atomic, and may be repeated after a crash. After a crash, either the old state is in place and `dir` is
    /// complete, or the new state is in place with `applied() == snapshot`. May move `dir` away; the engine removes it
    /// if it still exists.
    fn install(&mut self, dir: &Path, snapshot: &AppliedPosition) -> Result<(), MachineError>;
}

/// A position in the log, with the term and the configuration at that position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppliedPosition {
    /// Index of the last applied entry, 0 before the first.
    pub index: u64,
    /// Term of that entry.
    pub term: u64,
    /// The configuration in force after that entry. Store it beside the index ([`Configuration::encode`]).
    pub configuration: Configuration,
}

/// A committed entry, as the state machine gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CommittedEntry {
    /// A proposal, byte for byte as passed to [`Handle::propose`](crate::Handle::propose).
    Command {
        /// Log index.
        index: u64,
        /// Term in which it entered the log.
        term: u64,
        /// The proposal.
        data: Bytes,
    },
    /// The empty entry that begins every leader's term.
    Empty {
        /// Log index.
        index: u64,
        /// The term that begins.
        term: u64,
    },
    /// A change of the configuration.
    ConfChange {
        /// Log index.
        index: u64,
        /// Term in which it entered the log.
        term: u64,
        /// The proposed change.
        change: ConfChange,
        /// The configuration if the change is accepted. `None` if raft's rules forbid the change (for example removing
        /// the last voter); the machine must then reject it.
        configuration: Option<Configuration>,
    },
}

impl CommittedEntry {
    /// Returns the log index of the entry.
    pub fn index(&self) -> u64 {
        match self {
            Self::Command { index, .. } | Self::Empty { index, .. } | Self::ConfChange { index, .. } => {
                *index
            }
        }
    }

    /// Returns the term of the entry.
    pub fn term(&self) -> u64 {
        match self {
            Self::Command { term, .. } | Self::Empty { term, .. } | Self::ConfChange { term, .. } => *term,
        }
    }
}

/// The machine's decision about the configuration change at the end of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfChangeResult {
    /// The change is in force from this entry on.
    Accepted,
    /// The change has no effect, but its entry counts as applied.
    Rejected,
}
