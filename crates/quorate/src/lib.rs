#![doc = include_str!("../README.md")]

pub use bytes::Bytes;
pub use model::{EventKind, KeyRange, LeaseId, Rejection, Revision};

/// The messages of etcd's API.
pub mod pb {
    pub use model::pb::{authpb, etcdserverpb, mvccpb, v3electionpb, v3lockpb};
}

pub mod client {
    #![doc = include_str!("../../rpc-client/README.md")]

    pub use rpc_client::{
        Client, Election, Error, KeepAlive, Lapse, Mutex, Observer, Options, Outcome, Result, Session, Tls,
        Unreachable, Watcher, kv,
    };
}

#[cfg(feature = "member")]
pub mod member {
    #![doc = include_str!("../../member/README.md")]

    pub use ::member::{Config, Member, StoreOpener, configure, configure_with, enable_import_previews};
}

/// The complete programs, for a build with further storage engines. The crate `storage-example` shows their use.
#[cfg(feature = "programs")]
pub mod programs {
    use crate::storage::Engines;
    use std::process::ExitCode;

    /// Runs `quorate` with the arguments and the environment of this process.
    ///
    /// Call it first in `main`, and return its result. It takes over signals and logging, may end the process, and starts
    /// the program again to parse the files that users import.
    pub fn quorate(engines: Engines) -> ExitCode {
        #[cfg(feature = "jemalloc")]
        let watch_memory = server::allocator::watch_memory;
        #[cfg(not(feature = "jemalloc"))]
        let watch_memory = || {};
        server::main(engines, watch_memory)
    }

    /// Runs `quorateutl` with the arguments and the environment of this process.
    pub fn quorateutl(engines: Engines) -> ExitCode {
        utl::run(std::env::args_os().collect(), engines)
    }
}

pub mod storage {
    #![doc = include_str!("../../storage/README.md")]

    pub use ::storage::{
        Backend, Batch, CheckpointVerifier, ColumnFamily, Cursor, Error, ErrorKind, Extent, KeyFilter, Op,
        Pace, Result, Sizes, Snapshot, Trouble, ValueVisitor, Verified, contract, faulty, memory, rows,
    };
    #[cfg(feature = "member")]
    pub use storage_engines::{Engines, NameError, OpenFn, OpenOptions};
}

pub mod raft {
    #![doc = include_str!("../../raft-engine/README.md")]

    pub use raft_engine::{
        AppliedPosition, Bootstrap, ChangeKind, Checkpoint, CommittedEntry, ConfChange, ConfChangeResult,
        ConfChangeStep, Configuration, Engine, EngineParts, EntryRange, Error, Fault, Handle, HandoverReason,
        Health, InvalidConfChange, LeaderChange, LogWrite, MachineError, Member, Observer, Options,
        PeerStatus, ProposeError, ReadCallback, ReadError, Replication, Role, StateMachine, Status,
        StepError, TransferCallback, TransferError, Transition, Transport, Tuning, UnknownOutcome,
        is_uninitialized,
    };
}

pub mod wal {
    #![doc = include_str!("../../wal/README.md")]

    pub use ::wal::{
        CrashPolicy, Dir, Disk, Entry, Error, FaultyDir, File, LostTail, MemoryDir, Options, Reader, Record,
        Recovered, Result, SnapshotMarker, Stats, TornTail, Wal,
    };
}

pub mod mvcc {
    #![doc = include_str!("../../mvcc/README.md")]

    pub use ::mvcc::{
        ChangesLimit, Error, FinishedCompaction, HashKv, KeyChange, Kv, Options, Progress, PurgeProgress,
        Read, Result, RevisionChanges, Sizes, Store, Tx, View, Writer,
    };
}

pub mod lease {
    #![doc = include_str!("../../lease/README.md")]

    pub use ::lease::{Checkpoint, Error, Lease, Lessor, Options, Renewal, TimeToLive, lock, rows};
}

pub mod watch {
    #![doc = include_str!("../../watch/README.md")]

    pub use ::watch::{Error, Hub, Options, Stats, StreamOptions, WatchReceiver, WatchSender};
}
