//! The steps of a schedule. They mean the same for every server.

use std::fmt;

/// Number of machines, and of addresses. Machine `n` begins at address `n`.
pub(crate) const MACHINES: usize = 9;

/// The cluster that the operator means a machine to be part of. Each has its own token and its own clients.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) struct ClusterName(pub char);

/// Entry of `--initial-cluster`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Peer {
    pub name: String,
    pub address: usize,
}

impl fmt::Debug for Peer {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}@{}", self.name, self.address)
    }
}

/// The configuration file of a machine. Its own URLs follow its address.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Settings {
    pub cluster: ClusterName,
    pub name: String,
    pub peers: Vec<Peer>,
    pub joins: bool,
}

/// Change of the member with a peer address.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Change {
    Add,
    AddLearner,
    /// Adds a guest as a learner only if it runs etcd. A replica adds itself.
    Invite,
    Promote,
    Remove,
    MoveTo(usize),
}

/// A property of a member that the operator checks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Audit {
    /// It gets a new write.
    CaughtUp,
    NoAlarm,
    /// It has all revisions since the operator's last compaction.
    History,
    /// It has never scanned its keys for a hash.
    NoHash,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Stall {
    Disk,
    /// No packet of a peer arrives or leaves.
    AllLinks,
    LinkTo(usize),
    /// The firewall rejects the calls of peers. The member can still call them.
    PeerPort,
    /// Round trips to its peers take this many milliseconds.
    Distance(u64),
    /// It sends at this many Mbit/s.
    Bandwidth(u64),
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Action {
    Configure(Settings),
    /// Takes effect at the next start.
    SetAddress(usize),
    Start,
    StartForced,
    /// Starts without the flags `--name` and `--initial-cluster*`.
    StartWithDefaults,
    Stop,
    Kill,
    Signal(rustix::process::Signal),
    Wipe,
    SaveSnapshot,
    /// Restores the last snapshot with the settings of the machine.
    Restore {
        new_token: bool,
    },
    /// Restores it with only `--data-dir`.
    RestoreWithDefaults,
    /// Defragments the data directory as root.
    Defragment,
    /// Gives the data directory to the user of the service.
    Chown,
    /// Copies the data directory to the backup of this machine, in place of an earlier copy.
    CopyOut,
    /// Copies it over the earlier copy, and deletes nothing.
    CopyOutAgain,
    /// Replaces only the log in the copy, like a slow tool that reaches it last.
    CopyOutLog,
    /// Copies the backup of a machine into the data directory.
    CopyIn {
        from: usize,
    },
    /// Asks this machine's member for a change.
    Member {
        change: Change,
        address: usize,
    },
    /// Continues in the background.
    Stall {
        what: Stall,
        seconds: u64,
    },
    /// Compacts as Kubernetes does, which announces it in a key.
    Compact,
    Check(Audit),
    AwaitStalls,
    Write {
        megabytes: u64,
    },
    /// Waits a limited time for the member to serve.
    Await,
    Pause {
        seconds: u64,
    },
    /// Moves the leadership here, so that the next steps meet the same roles in all twins.
    Lead,
    /// The operator accepts the loss of the writes that this cluster acknowledges from now on, as every restore implies.
    WaiveWrites(ClusterName),
    RequireWrites,
}

impl Action {
    /// Returns whether an operator does this, and can therefore get it wrong.
    pub(crate) fn is_manual(&self) -> bool {
        use Action::*;
        !matches!(
            self,
            Stall { .. }
                | AwaitStalls
                | Write { .. }
                | Await
                | Pause { .. }
                | Lead
                | WaiveWrites(_)
                | RequireWrites
        )
    }

    pub(crate) fn is_start(&self) -> bool {
        matches!(
            self,
            Action::Start | Action::StartForced | Action::StartWithDefaults
        )
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Step {
    pub machine: usize,
    pub action: Action,
}

impl fmt::Display for Step {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "m{} ", self.machine)?;
        match &self.action {
            Action::Configure(Settings {
                cluster,
                name,
                peers,
                joins,
            }) => {
                let state = if *joins { "existing" } else { "new" };
                write!(
                    formatter,
                    "Configure as {name} of the {state} cluster {} {peers:?}",
                    cluster.0
                )
            }
            action => write!(formatter, "{action:?}"),
        }
    }
}
