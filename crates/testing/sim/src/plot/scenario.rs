//! Scenarios with slow disks and priorities, in which it is known who must lead.
//!
//! A scenario replaces the random faults of a run. Clients and all other checks stay, and no request may fail at a member
//! whose disks have not stalled.

use super::Plot;
use crate::config::{FaultKinds, NOBODY, SimConfig};
use crate::world::time::{MILLI, SECOND};

/// The part of a member that is slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// The disk of the log.
    Log,
    /// The state machine with its store.
    Store,
}

/// A sequence of faults with its expected outcome.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scenario {
    /// The leader becomes slow, and hands over once.
    SlowLeader(Part),
    /// The leader stalls, and hands over once. With a stalled store, it lags until it has recovered.
    StalledLeader(Part),
    /// A follower stalls. With a stalled store, it lags until it has recovered.
    StalledFollower(Part),
    /// All members become equally slow, and nothing changes.
    AllSlow(Part),
    /// Leadership goes to the highest priority, except while that member is slow or an operator has chosen another one.
    Priority,
    /// The leader's log stalls. It applies further writes at once, then loses power and restarts.
    PowerFailureAheadOfLog,
    /// The leader is slow, and the members on odd hosts report nothing, like etcd. One of them takes over.
    SlowLeaderAmongOlder,
    /// The log of the leader hangs. After the handover, it serves its clients in time, and then loses power.
    BusyLeaderWithoutLog,
    /// The same for a follower, without a handover.
    BusyFollowerWithoutLog,
    /// All logs hang for 30 seconds. The leader stays, and serves reads and renewals.
    AllLogsHang,
    /// The same while the log of one follower works.
    MostLogsHang,
    /// The followers' logs hang while they have a grant. Renewals continue.
    RenewalsWithoutCommits,
    /// Round trips take up to a second. Reads and renewals succeed, and leases expire.
    SlowLinks,
    /// Large writes fill the links. They keep their rate, and reads and renewals overtake them.
    NarrowLinks,
    /// A comparison at the leader sees the write that a follower has just acknowledged. A snapshot without it warns.
    LeaderAfterFollower,
    /// The leader dies with a follower's membership change, which fails long before its timeout.
    ChangeLostWithLeader,
    /// The first leader is cut off until the others have gone on without it.
    IsolatedLeader,
    /// Reads at a follower continue as soon as the next leader has committed an entry.
    ReadsAfterTransfer,
    /// All stores stall for longer than the TTL of a lease, whose renewals succeed meanwhile.
    RenewalsBesideStalledStores,
    /// A follower removes the leader, with the shortest election timeout.
    LeaderRemovedByFollower,
    /// With this many distant members, reads at a follower take one round trip. With three, writes do too.
    OneRoundTrip(usize),
    /// A follower confirms a revocation that the leader has not committed. The leader does not renew the lease.
    RevocationAheadOfLeader,
    /// The followers' logs stall while they have a grant. They commit nothing until they have recovered.
    GrantsToStalledFollowers,
    /// Two of five members still follow a deposed leader. They confirm no read.
    DeposedLeaderWithFollower,
    /// A replica is cut off from the other members, and ends its watches within five seconds.
    CutOffReplica,
    /// The same for a replica that still hears its leader, but cannot send.
    MuteReplica,
    /// The replicas stall, and no write waits for them.
    StalledReplicas(Part),
    /// The voters move to three distant replicas and back. No request fails, even though one of them stalls at first.
    Switch,
    /// A replica, and then a voter beside etcd, has too small a quota. The cluster keeps its history, and takes writes.
    SmallQuotas,
    /// Members return after many writes. They get a snapshot only if the leader's log on disk is damaged.
    ReturningMembers,
    /// With `compact-when-full`, bursts of writes fill the store many times. Only live keys stop them.
    FullStore,
    /// Members with wrong clocks restart more often than their retention. They compact old history, and only that.
    AgingHistory,
    /// Concurrent writes fill the store. Exactly those that were applied succeed.
    FillingBurst,
    /// A long lease keeps its time through crashes, and gets its full TTL from a renewal.
    IdleLease,
    /// A single member adds voters with a wrong URL. It keeps serving, and the mistake can be undone or corrected.
    MistypedVoter,
    /// Connections can be opened in one direction only. Only a follower that can open none sends its clients away.
    OneWayConnections,
}

impl Scenario {
    /// Returns the scenarios from which ordinary seeds choose.
    pub fn all() -> Vec<Scenario> {
        use Scenario::*;
        let mut all = vec![
            OneRoundTrip(3),
            OneRoundTrip(5),
            Priority,
            PowerFailureAheadOfLog,
            SlowLeaderAmongOlder,
            BusyLeaderWithoutLog,
            BusyFollowerWithoutLog,
            AllLogsHang,
            MostLogsHang,
            RenewalsWithoutCommits,
            SlowLinks,
            NarrowLinks,
            LeaderAfterFollower,
            ChangeLostWithLeader,
            ReadsAfterTransfer,
            RenewalsBesideStalledStores,
            LeaderRemovedByFollower,
            RevocationAheadOfLeader,
            GrantsToStalledFollowers,
            DeposedLeaderWithFollower,
            CutOffReplica,
            MuteReplica,
            Switch,
            SmallQuotas,
        ];
        for scenario in [
            SlowLeader,
            StalledLeader,
            StalledFollower,
            AllSlow,
            StalledReplicas,
        ] {
            all.extend([Part::Log, Part::Store].map(scenario));
        }
        all
    }

    /// Returns the configuration in which a seed plays this scenario.
    pub fn config(self, seed: u64) -> SimConfig {
        let distant = |members: usize| SimConfig {
            members,
            peer_delay: 10 * MILLI,
            faulty_member: None,
            ..self.nearby(seed)
        };
        match self {
            Scenario::OneRoundTrip(members) => distant(members),
            Scenario::RevocationAheadOfLeader | Scenario::GrantsToStalledFollowers => distant(3),
            Scenario::BusyLeaderWithoutLog | Scenario::BusyFollowerWithoutLog => SimConfig {
                // The leader's log moves far beyond the last acknowledgement.
                catch_up_entries: 200,
                ..self.nearby(seed)
            },
            Scenario::AllLogsHang
            | Scenario::MostLogsHang
            | Scenario::RenewalsWithoutCommits
            | Scenario::NarrowLinks
            | Scenario::OneWayConnections
            | Scenario::LeaderAfterFollower => SimConfig {
                clients: 0,
                watchers: 0,
                lease_clients: 0,
                compactor: false,
                ..distant(3)
            },
            Scenario::SlowLinks => SimConfig {
                heartbeat: 300 * MILLI,
                election: 3 * SECOND,
                ..self.nearby(seed)
            },
            Scenario::DeposedLeaderWithFollower => distant(5),
            Scenario::AgingHistory => SimConfig {
                plot: Plot::Scenario(self),
                members: [1, 3][seed as usize % 2],
                replicas: 0,
                faulty_member: None,
                ..Scenario::SmallQuotas.config(seed)
            },
            Scenario::FillingBurst | Scenario::IdleLease | Scenario::MistypedVoter => SimConfig {
                plot: Plot::Scenario(self),
                members: match self {
                    Scenario::MistypedVoter => 1,
                    _ => [1, 3][seed as usize % 2],
                },
                replicas: 0,
                faulty_member: None,
                lease_checkpoints: true,
                ..Scenario::SmallQuotas.config(seed)
            },
            Scenario::FullStore => SimConfig {
                plot: Plot::Scenario(self),
                members: 3,
                faulty_member: None,
                compaction_batch: 50,
                ..Scenario::SmallQuotas.config(seed)
            },
            Scenario::SmallQuotas => SimConfig {
                clients: 0,
                watchers: 0,
                lease_clients: 0,
                compactor: false,
                ..self.nearby(seed).with_replicas(1)
            },
            Scenario::ReturningMembers => SimConfig {
                members: 3,
                faulty_member: None,
                clients: 1,
                lease_clients: 0,
                compactor: true,
                duplicate_ppm: 0,
                retains_log: true,
                catch_up_entries: 100_000,
                memory_bytes: 1 << 20,
                segment_bytes: 16 << 10,
                snapshot_count: 10,
                flush_age: 200 * MILLI,
                ..self.nearby(seed).with_replicas(1)
            },
            Scenario::Switch => distant(3).with_replicas(3),
            Scenario::CutOffReplica | Scenario::MuteReplica | Scenario::StalledReplicas(_) => SimConfig {
                watchers: 10,
                ..self.nearby(seed).with_replicas(2)
            },
            _ => self.nearby(seed),
        }
    }

    /// The quota in the scenarios that fill a store.
    pub(crate) const QUOTA: u64 = 200_000;
    /// The retention in [`Scenario::AgingHistory`].
    pub(crate) const RETENTION: u64 = 10 * SECOND;

    fn nearby(self, seed: u64) -> SimConfig {
        let config = SimConfig::of(seed).with_one_faulty_member();
        SimConfig {
            plot: Plot::Scenario(self),
            // No request may fail until the scenario names a member.
            faulty_member: Some(NOBODY),
            heartbeat: 100 * MILLI,
            election: if self == Scenario::LeaderRemovedByFollower {
                SECOND / 2
            } else {
                SECOND
            },
            faults: FaultKinds::default(),
            clients: 4,
            think_time: 100 * MILLI,
            watchers: 1,
            lease_clients: 1,
            lock_clients: 0,
            corruption_checks: false,
            // Refused writes would leave the disks idle.
            users: false,
            alarms: false,
            priorities: false,
            ..config
        }
    }
}
