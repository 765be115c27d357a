//! The worlds. Each switches on only the features that it examines, because their state counts multiply.

use crate::configuration::{Change, Configuration};
use crate::world::Goal::*;
use crate::world::World;

const fn change(from: Configuration, to: Configuration) -> Change {
    Change { from, to }
}

const TWO: Configuration = Configuration::new("ab");
const THREE: Configuration = Configuration::new("abc");
const FOUR: Configuration = Configuration::new("abcd");
const FIVE: Configuration = Configuration::new("abcde");
const SIX: Configuration = Configuration::new("abcdef");
const THREE_AND_LEARNER: Configuration = THREE.with_learners("d");
const JOINT: Configuration = Configuration::new("abd").with_outgoing("abc");

/// Three voters, two leaders and one write, with all features off.
pub const BASE: World = World {
    name: "base",
    initial: THREE,
    changes: &[],
    terms: 2,
    writes: 1,
    slow_syncs: false,
    crashes: false,
    snapshots: false,
    reads: false,
    revocations: false,
    goals: &[],
    bugs: &[],
};

/// Three voters with unsynced entries and crashes.
pub const WRITES: World = World {
    name: "writes",
    terms: 3,
    slow_syncs: true,
    crashes: true,
    goals: &[EarlyCommit, EarlyCommitAfterElection, UnsyncedEntryLost],
    ..BASE
};

/// The same with reads.
pub const READS: World = World {
    name: "reads",
    terms: 2,
    writes: 2,
    reads: true,
    goals: &[
        EarlyCommitAfterElection,
        UnsyncedEntryLost,
        ImmediateAnswer,
        OrdinaryAnswer,
    ],
    ..WRITES
};

/// Three voters, whose leaders renew and revoke a lease.
pub const LEASES: World = World {
    name: "leases",
    writes: 1,
    revocations: true,
    goals: &[Renewal, RenewalHeldByGrant],
    ..READS
};

/// Three voters that compact their logs and install snapshots.
pub const SNAPSHOTS: World = World {
    name: "snapshots",
    terms: 2,
    writes: 2,
    snapshots: true,
    goals: &[SnapshotInstalled, EarlyCommitAfterSnapshot, UnsyncedEntryLost],
    ..WRITES
};

/// Five voters with term queries.
pub const FIVE_VOTERS: World = World {
    name: "five-voters",
    initial: FIVE,
    crashes: true,
    reads: true,
    goals: &[TermQuery, OrdinaryAnswer],
    ..BASE
};

/// A learner joins three voters, and is promoted.
pub const LEARNER: World = World {
    name: "learner",
    changes: &[change(THREE, THREE_AND_LEARNER), change(THREE_AND_LEARNER, FOUR)],
    goals: &[LearnerAdded, LearnerPromoted, EarlyCommitAfterChange],
    ..BASE
};

/// The same under one leader, with snapshots that contain the changes.
pub const LEARNER_SNAPSHOTS: World = World {
    name: "learner-snapshots",
    terms: 1,
    slow_syncs: true,
    snapshots: true,
    goals: &[LearnerPromoted, SnapshotInstalled, EarlyCommitAfterSnapshot],
    ..LEARNER
};

/// One of three voters is removed, with unsynced entries and crashes. It can be the leader.
pub const REMOVAL: World = World {
    name: "removal",
    changes: &[change(THREE, TWO)],
    slow_syncs: true,
    crashes: true,
    goals: &[
        VoterRemoved,
        LeaderRemoved,
        EarlyCommitAfterChange,
        UnsyncedEntryLost,
    ],
    ..BASE
};

/// One of three voters is removed during a read.
pub const REMOVAL_READS: World = World {
    name: "removal-reads",
    changes: REMOVAL.changes,
    reads: true,
    goals: &[VoterRemoved, LeaderRemoved, ImmediateAnswer, OrdinaryAnswer],
    ..BASE
};

/// One of three voters is replaced through a joint configuration.
pub const JOINT_CHANGE: World = World {
    name: "joint",
    changes: &[change(THREE, JOINT), change(JOINT, Configuration::new("abd"))],
    goals: &[JointEntered, JointLeft, EarlyCommitAfterChange],
    ..BASE
};

/// Three voters become five, in two steps.
pub const GROWTH: World = World {
    name: "growth",
    changes: &[change(THREE, FOUR), change(FOUR, FIVE)],
    goals: &[VoterAdded, EarlyCommit],
    ..BASE
};

/// Five voters become three, in two steps.
pub const SHRINKAGE: World = World {
    name: "shrinkage",
    initial: FIVE,
    changes: &[change(FIVE, FOUR), change(FOUR, THREE)],
    goals: &[VoterRemoved, EarlyCommitAfterChange],
    ..BASE
};

/// Three voters become one, in two steps, with crashes.
pub const SINGLE_VOTER: World = World {
    name: "single-voter",
    changes: &[change(THREE, TWO), change(TWO, Configuration::new("a"))],
    crashes: true,
    goals: &[VoterRemoved, LeaderRemoved],
    ..BASE
};

/// One leader adds a voter, and the other removes one instead.
pub const RIVAL_CHANGES: World = World {
    name: "rival-changes",
    changes: &[change(THREE, FOUR), change(THREE, TWO)],
    goals: &[VoterAdded, VoterRemoved, EarlyCommitAfterChange],
    ..BASE
};

/// One of six voters becomes a learner during a read.
pub const DEMOTION: World = World {
    name: "demotion",
    initial: SIX,
    changes: &[change(SIX, FIVE.with_learners("f"))],
    writes: 0,
    reads: true,
    goals: &[VoterDemoted, TermQuery],
    ..BASE
};

/// Worlds that the tests verify.
pub const SMALL: &[World] = &[
    WRITES,
    READS,
    LEASES,
    SNAPSHOTS,
    FIVE_VOTERS,
    LEARNER,
    LEARNER_SNAPSHOTS,
    REMOVAL,
    REMOVAL_READS,
    JOINT_CHANGE,
    GROWTH,
    SHRINKAGE,
    SINGLE_VOTER,
    RIVAL_CHANGES,
    DEMOTION,
];

/// Worlds that take too long for the tests.
#[rustfmt::skip]
pub const LARGE: &[World] = &[
    World { name: "large-writes", terms: 3, writes: 2, ..WRITES },
    World { name: "large-terms", terms: 4, ..WRITES },
    World { name: "large-reads", writes: 3, ..READS },
    World { name: "large-reads-terms", terms: 3, writes: 1, ..READS },
    World { name: "large-leases", writes: 2, ..LEASES },
    World { name: "large-snapshots", terms: 3, ..SNAPSHOTS },
    World { name: "large-five-voters", terms: 3, ..FIVE_VOTERS },
    World { name: "large-learner", reads: true, ..LEARNER },
    World { name: "large-removal", reads: true, ..REMOVAL },
    World { name: "large-removal-snapshots", snapshots: true, ..REMOVAL },
    World { name: "large-joint", crashes: true, ..JOINT_CHANGE },
    World { name: "large-joint-reads", reads: true, ..JOINT_CHANGE },
    World { name: "large-growth", crashes: true, ..GROWTH },
    World { name: "large-growth-reads", reads: true, ..GROWTH },
    World { name: "large-shrinkage", writes: 0, reads: true, goals: &[VoterRemoved, TermQuery], ..SHRINKAGE },
    World { name: "large-single-voter", reads: true, ..SINGLE_VOTER },
    World { name: "large-rival-changes", terms: 3, ..RIVAL_CHANGES },
];
