//! The cluster and the faults that a seed selects.

use crate::options::Options;
use clap::ValueEnum;
use std::time::Duration;
use support::SplitMix64;

/// Kind of fault. An unusual client counts as one.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Fault {
    Kill,
    KillAll,
    Stop,
    Pause,

    Isolate,
    OneWay,
    OneWayConnections,
    Partition,
    CutLeaderLink,
    CutFollowerLink,
    Ring,
    IsolateAll,
    CutClients,
    LosePackets,
    LoseLargePackets,
    Reset,
    RefuseConnections,
    LowBandwidth,
    Delay,
    CorruptTraffic,

    SlowLog,
    SlowStore,
    FullDisk,
    ClockJump,

    FlipBit,
    ZeroBlock,
    CutFile,
    ReadError,

    MoveLeader,
    Compact,
    Defragment,
    Replace,
    Wipe,
    Force,
    Restore,

    PausedReader,
    UnreadResponses,
    LargeWrites,
    SlowWrites,
    ManyReads,

    PowerCut,
    PowerCutAll,
    PowerCutInFlush,
    PowerCutInPurge,
    PowerCutInSnapshot,
    PowerCutInRestore,
    PowerCutInImport,
}

/// First kind of each group of related faults.
const GROUPS: [Fault; 7] = [
    Fault::Kill,
    Fault::Isolate,
    Fault::SlowLog,
    Fault::FlipBit,
    Fault::MoveLeader,
    Fault::PausedReader,
    Fault::PowerCut,
];

/// Kinds whose procedures and limits take every member for a voter.
const NEED_VOTERS: [Fault; 10] = [
    Fault::FlipBit,
    Fault::ZeroBlock,
    Fault::CutFile,
    Fault::ReadError,
    Fault::Replace,
    Fault::Wipe,
    Fault::Force,
    Fault::Restore,
    Fault::PowerCutInRestore,
    Fault::PowerCutInImport,
];

/// Kinds that work without a majority of other members.
const NEED_NO_PEERS: [Fault; 12] = [
    Fault::Kill,
    Fault::KillAll,
    Fault::Stop,
    Fault::Pause,
    Fault::Compact,
    Fault::Defragment,
    Fault::LargeWrites,
    Fault::PowerCut,
    Fault::PowerCutAll,
    Fault::PowerCutInFlush,
    Fault::PowerCutInPurge,
    Fault::PowerCutInImport,
];

/// Kinds that a run with power cuts leaves out. Its disks cannot shrink, and a member cannot tell damage at the end of its
/// log from a write that the power cut has interrupted.
const NEED_STEADY_POWER: [Fault; 5] = [
    Fault::FullDisk,
    Fault::FlipBit,
    Fault::ZeroBlock,
    Fault::CutFile,
    Fault::ReadError,
];

impl Fault {
    /// Returns whether the fault needs a healthy cluster, because it would otherwise lose writes, or find no data.
    pub(crate) fn is_exclusive(self) -> bool {
        self.founds_again() || self == Fault::PowerCutInImport
    }

    fn founds_again(self) -> bool {
        matches!(self, Fault::Force | Fault::Restore | Fault::PowerCutInRestore)
    }

    fn is_power_cut(self) -> bool {
        use Fault::*;
        matches!(
            self,
            PowerCut
                | PowerCutAll
                | PowerCutInFlush
                | PowerCutInPurge
                | PowerCutInSnapshot
                | PowerCutInRestore
                | PowerCutInImport
        )
    }
}

/// Storage engine.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum Engine {
    Rocksdb,
    Fjall,
}

/// One fault of a run. Its targets depend on the roles of the members at that time.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub fault: Fault,
    /// Time after the previous step.
    pub after: Duration,
    pub duration: Duration,
    /// Source of all further choices.
    pub random: SplitMix64,
}

/// Settings of a cluster.
#[derive(Debug)]
pub(crate) struct Shape {
    pub members: usize,
    /// Number of replicas, which follow the members.
    pub replicas: usize,
    /// Number of members that begin with the other binary.
    pub others: usize,
    pub engine: Engine,
    pub election_millis: u64,
    /// Whether members that fall behind soon need a snapshot.
    pub has_short_log: bool,
    /// Duration of a sync on a healthy disk.
    pub sync_millis: u64,
    /// Whether `--strict-reconfig-check` is on. Each change of the members then takes five seconds.
    pub is_strict: bool,
    /// Delay of both directions between two members, without faults.
    pub round_trip: Duration,
    /// Whether all connections use TLS, and clients must authenticate.
    pub is_secure: bool,
}

/// Everything that a seed decides.
pub(crate) struct Plan {
    pub shape: Shape,
    pub faults: Vec<Fault>,
    pub at_once: usize,
    pub steps: Vec<Step>,
}

impl Plan {
    pub(crate) fn new(options: &Options, seed: u64) -> Plan {
        let mut random = SplitMix64(support::mix(seed));
        let members = options.members.unwrap_or(random.pick(&[3, 3, 3, 5])).into();
        let others = 1 + random.below((members as u64 - 1).max(1)) as usize;
        let engine = random.pick(&[Engine::Rocksdb, Engine::Rocksdb, Engine::Rocksdb, Engine::Fjall]);
        // Has its own generator, so that the faults of a known seed stay the same.
        let round_trip_millis = SplitMix64(support::mix(!seed)).pick(&[0, 0, 1, 4, 20]);
        let mut shape = Shape {
            members,
            replicas: options.replicas.into(),
            others: options.other.as_ref().map_or(0, |_| others),
            engine: options.engine.unwrap_or(engine),
            election_millis: random.pick(&[500, 1000]),
            has_short_log: random.one_in(3),
            sync_millis: random.pick(&[0, 1, 3]),
            is_strict: random.one_in(4),
            round_trip: options
                .round_trip
                .unwrap_or(Duration::from_millis(round_trip_millis)),
            is_secure: seed % 3 == 2 && options.other.is_none(),
        };
        let at_once = random.pick(&[1, 2, 3, 3, 4]);
        let mut faults = options.faults.clone();
        let mut without = options.without.clone();
        without.extend(NEED_VOTERS.iter().filter(|_| options.replicas > 0));
        let need_peers = Fault::value_variants()
            .iter()
            .filter(|it| !NEED_NO_PEERS.contains(it));
        without.extend(need_peers.filter(|_| members < 3));
        // The other binary may be unable to import what this one has reverted.
        without.extend(options.other.as_ref().map(|_| Fault::PowerCutInImport));
        faults.retain(|fault| !without.contains(fault));
        if options.faults.is_empty() {
            faults = subset(&mut random, &without);
        }
        if faults.iter().any(|fault| fault.is_power_cut()) {
            faults.retain(|fault| !NEED_STEADY_POWER.contains(fault));
        }
        // With a short log, each flush is followed by the removal of entries.
        shape.has_short_log |= [Fault::PowerCutInFlush, Fault::PowerCutInSnapshot]
            .iter()
            .any(|fault| faults.contains(fault));
        // Every kind has its turn before one is repeated. A new cluster takes long, and has one turn only.
        let rounds = (0..options.steps).flat_map(|round| {
            let kinds = shuffled(&mut random, faults.clone()).into_iter();
            kinds.filter(move |fault| round == 0 || !fault.founds_again())
        });
        let order: Vec<Fault> = rounds.take(options.steps).collect();
        let steps = order.into_iter().map(|fault| Step {
            fault,
            after: Duration::from_millis(random.below(1500)),
            duration: Duration::from_millis(
                options
                    .fault_millis
                    .unwrap_or(random.pick(&[100, 500, 1500, 2500, 4000]) * (100 + random.below(50)) / 100),
            ),
            random: SplitMix64(random.next()),
        });
        Plan {
            shape,
            steps: steps.collect(),
            faults,
            at_once: options.at_once.map_or(at_once, Into::into),
        }
    }

    /// Returns whether the run has one of these faults.
    pub(crate) fn has(&self, faults: &[Fault]) -> bool {
        faults.iter().any(|fault| self.faults.contains(fault))
    }

    pub(crate) fn has_power_cuts(&self) -> bool {
        self.faults.iter().any(|fault| fault.is_power_cut())
    }
}

/// Returns a few kinds from a few groups. Two kinds meet more often in such a run than in one with all kinds.
fn subset(random: &mut SplitMix64, without: &[Fault]) -> Vec<Fault> {
    let groups = Fault::value_variants().chunk_by(|_, next| !GROUPS.contains(next));
    let allowed = |group: &[Fault]| {
        group
            .iter()
            .copied()
            .filter(|fault| !without.contains(fault))
            .collect()
    };
    let groups: Vec<Vec<Fault>> = groups
        .map(allowed)
        .filter(|group: &Vec<_>| !group.is_empty())
        .collect();
    let count = random.pick(&[1, 2, 2, 3, 4]);
    let mut faults = Vec::new();
    for group in shuffled(random, groups).into_iter().take(count) {
        let count = random.pick(&[1, 2, 3]);
        faults.extend(shuffled(random, group).into_iter().take(count));
    }
    faults
}

/// Returns the items in random order.
pub(crate) fn shuffled<T>(random: &mut SplitMix64, mut items: Vec<T>) -> Vec<T> {
    for last in (1..items.len()).rev() {
        items.swap(last, random.below(last as u64 + 1) as usize);
    }
    items
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[test]
    fn a_fixed_round_trip_changes_nothing_else_of_a_seed() {
        let drawn = Options::parse_from([""]);
        let fixed = Options::parse_from(["", "--round-trip-millis=0.5"]);
        let mut round_trips = std::collections::BTreeSet::new();
        for seed in 0..50 {
            let (drawn, mut fixed) = (Plan::new(&drawn, seed), Plan::new(&fixed, seed));
            round_trips.insert(drawn.shape.round_trip.as_millis());
            assert_eq!(fixed.shape.round_trip, Duration::from_micros(500));
            fixed.shape.round_trip = drawn.shape.round_trip;
            let text = |plan: Plan| format!("{:?} {:?}", plan.shape, plan.steps);
            assert_eq!(text(drawn), text(fixed));
        }
        assert_eq!(Vec::from_iter(round_trips), [0, 1, 4, 20]);
    }

    #[test]
    fn a_third_of_the_seeds_are_secure_with_either_engine() {
        let options = Options::parse_from([""]);
        let shapes = (0..60).map(|seed| Plan::new(&options, seed).shape);
        let engines = Vec::from_iter(shapes.filter(|it| it.is_secure).map(|it| it.engine));
        assert_eq!(engines.len(), 20);
        assert!(engines.contains(&Engine::Rocksdb) && engines.contains(&Engine::Fjall));
    }

    #[test]
    fn kinds_that_a_run_cannot_survive_are_left_out() {
        let faults = |arguments: &[&str]| Plan::new(&Options::parse_from(arguments), 0).faults;
        assert_eq!(faults(&["", "--faults=cut-file,power-cut"]), [Fault::PowerCut]);
        assert_eq!(faults(&["", "--faults=wipe,kill", "--members=1"]), [Fault::Kill]);
    }

    #[test]
    fn seeds_reach_every_fault_that_is_not_left_out() {
        let options = Options::parse_from(["", "--without=kill,wipe"]);
        let steps: Vec<Step> = (0..300)
            .flat_map(|seed| Plan::new(&options, seed).steps)
            .collect();
        for fault in Fault::value_variants() {
            let is_used = steps.iter().any(|step| step.fault == *fault);
            assert_eq!(is_used, ![Fault::Kill, Fault::Wipe].contains(fault), "{fault:?}");
        }
    }
}
