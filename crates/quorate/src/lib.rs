#![doc = include_str!("../README.md")]

pub use bytes::Bytes;
pub use model::{EventKind, KeyRange, LeaseId, Rejection, Revision};

/// The messages of etcd's API.
pub mod pb {
    pub use model::pb::{authpb, etcdserverpb, mvccpb, v3electionpb, v3lockpb};
}

pub mod client {
    #![doc = include_str!("../../client/README.md")]

    pub use ::client::{
        Client, Election, Error, KeepAlive, Lapse, Mutex, Observer, Options, Outcome, Result, Session, Tls,
        Unreachable, Watcher, kv,
    };
}

#[cfg(feature = "member")]
pub mod member {
    #![doc = include_str!("../../app/member/README.md")]

    pub use ::member::{Config, Member, StoreOpener, configure, enable_import_previews};
}

pub mod storage {
    #![doc = include_str!("../../store/storage/README.md")]

    pub use ::storage::{
        Backend, Batch, CheckpointVerifier, ColumnFamily, Cursor, Error, Extent, KeyFilter, Op, Pace, Result,
        Sizes, Snapshot, Trouble, ValueVisitor, Verified, contract, faulty, memory, rows,
    };
}

pub mod raft {
    #![doc = include_str!("../../consensus/raft-engine/README.md")]

    pub use raft_engine::{
        AppliedPosition, Bootstrap, ChangeKind, Checkpoint, CommittedEntry, ConfChange, ConfChangeResult,
        ConfChangeStep, Configuration, Engine, EngineParts, EntryRange, Error, Fault, Handle, HandoverReason,
        Health, InvalidConfChange, LeaderChange, LogWrite, MachineError, Member, Observer, Options,
        PeerStatus, ProposeError, ReadCallback, ReadError, Replication, Role, StateMachine, Status,
        StepError, TransferCallback, TransferError, Transition, Transport, UnknownOutcome, is_uninitialized,
    };
}

pub mod wal {
    #![doc = include_str!("../../consensus/wal/README.md")]

    pub use ::wal::{
        CrashPolicy, Dir, Disk, Entry, Error, FaultyDir, File, LostTail, MemoryDir, Options, Reader, Record,
        Recovered, Result, SnapshotMarker, Stats, TornTail, Wal,
    };
}

pub mod mvcc {
    #![doc = include_str!("../../store/mvcc/README.md")]

    pub use ::mvcc::{
        ChangesLimit, Error, FinishedCompaction, HashKv, KeyChange, Kv, Options, Progress, PurgeProgress,
        Read, Result, RevisionChanges, Sizes, Store, Tx, View, Writer,
    };
}

pub mod lease {
    #![doc = include_str!("../../store/lease/README.md")]

    pub use ::lease::{Checkpoint, Error, Lease, Lessor, Options, Renewal, TimeToLive, lock, rows};
}

pub mod watch {
    #![doc = include_str!("../../store/watch/README.md")]

    pub use ::watch::{Error, Hub, Options, Stats, StreamOptions, WatchReceiver, WatchSender};
}
