//! State of a running engine.

/// Role of a member in the current term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// Follows a leader or waits for one.
    #[default]
    Follower,
    /// Asks the voters whether it could win an election.
    PreCandidate,
    /// Asks the voters for their votes.
    Candidate,
    /// Leads the cluster.
    Leader,
}

/// A snapshot of an engine's state. Each field is current by itself; together they may be a few microseconds apart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// This member's ID.
    pub id: u64,
    /// Current term.
    pub term: u64,
    /// The leader known to this member, 0 if none.
    pub leader: u64,
    /// This member's role.
    pub role: Role,
    /// Highest index known to be committed.
    pub committed: u64,
    /// Highest applied index.
    pub applied: u64,
    /// Last index of the log, including entries that are not durable yet.
    pub last_index: u64,
    /// First index that is still kept for followers.
    pub first_index: u64,
    /// Whether the WAL's disk has not completed a write within the election timeout.
    pub disk_stalled: bool,
    /// Target of the current leadership transfer, 0 if there is none.
    pub transferee: u64,
    /// Voters and learners known to this member. Their progress is known only on the leader.
    pub peers: Vec<PeerStatus>,
}

/// State of a member, as known to this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PeerStatus {
    /// The member's ID.
    pub id: u64,
    /// Whether it is a learner.
    pub learner: bool,
    /// Highest index known to be in its log; 0 if this member is not the leader.
    pub matched: u64,
    /// Whether it responded within the last election timeout. Meaningful only on the leader.
    pub recently_active: bool,
    /// State of replication to it; `None` if this member is not the leader.
    pub replication: Option<Replication>,
}

/// State of a leader's replication to a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replication {
    /// Searching for the index up to which the logs match.
    Probe,
    /// Streaming entries.
    Replicate,
    /// Waiting for the follower to receive a snapshot.
    Snapshot,
}
