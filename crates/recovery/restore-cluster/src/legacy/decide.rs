//! The decision of a member with an empty data directory, without I/O.

use crate::FoundingBug;
use model::ClusterId;
use seeded_bugs::seeded_bug;

/// The state with which a member offers to found the cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Proposal {
    /// The destination has no backup, and is marked for the first start of a cluster.
    Empty,
    /// The member has restored the state with this digest.
    Restored(u64),
}

impl Proposal {
    /// Returns the number that the member serves. It is also the ID of a restored cluster.
    pub fn digest(self) -> u64 {
        match self {
            Proposal::Empty => 0,
            Proposal::Restored(digest) => digest.max(1),
        }
    }
}

/// The response of another initial member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Peer {
    /// It is down, or has not finished its restore.
    Silent,
    /// It has an empty data directory, and serves this digest.
    Proposes(u64),
    /// It is a member of a cluster.
    Running {
        /// ID of that cluster.
        cluster: ClusterId,
        /// The cluster has no record of an earlier start of the deciding member.
        awaits_member: bool,
    },
}

/// The next step of a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Decision {
    /// Ask again: a member is silent, or this one has no proposal yet.
    Wait,
    /// Ask again, but a member has read something else from the destination.
    Disagree,
    /// Start with the proposed state.
    Found,
    /// Start empty in this running cluster, which sends the data.
    Enter(ClusterId),
    /// The cluster is running, and this member has lost its data.
    Lost,
}

/// Decides from the responses of all other initial members.
#[seeded_bug(FoundingBug::ForgetsEarlierStart, !awaits_member => false)]
#[seeded_bug(FoundingBug::EntersOtherCluster, cluster.0 == own.digest() => true)]
#[seeded_bug(FoundingBug::IgnoresDigest, peers.iter().any(differs) => false)]
#[seeded_bug(FoundingBug::IgnoresSilentMember, peers.contains(&Peer::Silent) => false)]
pub fn decide(own: Option<Proposal>, peers: &[Peer]) -> Decision {
    let mut running = None;
    for peer in peers {
        if let Peer::Running {
            cluster,
            awaits_member,
        } = *peer
        {
            // The other members rely on the votes that this one cast before it lost its data.
            if !awaits_member {
                return Decision::Lost;
            }
            running = Some(cluster);
        }
    }
    match (own, running) {
        // That cluster was founded with this digest, so all members had agreed.
        (Some(own @ Proposal::Restored(_)), Some(cluster)) if cluster.0 == own.digest() => Decision::Found,
        (_, Some(cluster)) => Decision::Enter(cluster),
        (None, None) => Decision::Wait,
        (Some(own), None) => {
            let differs = |peer: &Peer| matches!(peer, Peer::Proposes(digest) if *digest != own.digest());
            if peers.iter().any(differs) {
                Decision::Disagree
            } else if peers.contains(&Peer::Silent) {
                // A member that is down can have newer data than the backup.
                Decision::Wait
            } else {
                Decision::Found
            }
        }
    }
}
