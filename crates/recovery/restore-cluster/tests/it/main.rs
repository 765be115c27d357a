//! A model of three members that start, stop and lose their disks while the backup changes. Responses can be old.

use model::ClusterId;
use restore_cluster::{Decision, FoundingBug, Peer, Proposal, decide};
use std::collections::BTreeSet;
use support::SplitMix64;

const SEEDS: u64 = 2000;
const MEMBERS: usize = 3;
/// ID of a cluster that was founded without a backup.
const PLAIN: ClusterId = ClusterId(1000);

#[derive(Clone, Copy, Default)]
struct Member {
    is_up: bool,
    /// The cluster in its data directory.
    cluster: Option<ClusterId>,
    /// A restored state survives a restart.
    proposal: Option<Proposal>,
    /// The last response of each member.
    seen: [Option<Peer>; MEMBERS],
}

struct World {
    members: [Member; MEMBERS],
    backup: Proposal,
    /// Members that have started in each cluster.
    started: BTreeSet<(u64, usize)>,
    /// Digests that each member has served.
    served: BTreeSet<(u64, usize)>,
}

impl World {
    fn ask(&mut self, own: usize, other: usize) {
        let member = self.members[other];
        self.members[own].seen[other] = Some(match (member.is_up, member.cluster, member.proposal) {
            (true, Some(cluster), _) => Peer::Running {
                cluster,
                awaits_member: !self.started.contains(&(cluster.0, own)),
            },
            (true, None, Some(proposal)) => Peer::Proposes(proposal.digest()),
            _ => Peer::Silent,
        });
    }

    /// Lets a member decide, once it has asked all others.
    fn step(&mut self, own: usize) -> Result<(), &'static str> {
        let member = self.members[own];
        let others = (0..MEMBERS).filter(|other| *other != own);
        let peers: Option<Vec<Peer>> = others.map(|other| member.seen[other]).collect();
        let (true, None, Some(peers)) = (member.is_up, member.cluster, peers) else {
            return Ok(());
        };
        self.members[own].seen = Default::default();
        let cluster = match (decide(member.proposal, &peers), member.proposal) {
            (Decision::Wait, None) => {
                self.members[own].proposal = Some(self.backup);
                self.served.insert((self.backup.digest(), own));
                return Ok(());
            }
            (Decision::Wait, Some(_)) => return Ok(()),
            (Decision::Disagree | Decision::Lost, _) => {
                self.members[own].proposal = None;
                return Ok(());
            }
            (Decision::Enter(cluster), _) => cluster,
            (Decision::Found, None) => return Err("a member founds a cluster without a state"),
            (Decision::Found, Some(proposal)) => {
                if !(0..MEMBERS).all(|member| self.served.contains(&(proposal.digest(), member))) {
                    return Err("a member starts with a state that another one has not restored");
                }
                match proposal {
                    Proposal::Empty => PLAIN,
                    Proposal::Restored(_) => ClusterId(proposal.digest()),
                }
            }
        };
        let is_running = |peer: &Peer| matches!(peer, Peer::Running { cluster: id, .. } if *id == cluster);
        if !self.started.insert((cluster.0, own)) && peers.iter().any(is_running) {
            return Err("a member returns to its cluster without its log");
        }
        self.members[own].cluster = Some(cluster);
        self.members[own].proposal = None;
        Ok(())
    }
}

fn check(seed: u64) -> Result<(), &'static str> {
    let mut random = SplitMix64(seed);
    let mut world = World {
        members: Default::default(),
        backup: random.pick(&[Proposal::Empty, Proposal::Restored(1), Proposal::Restored(1)]),
        started: BTreeSet::new(),
        served: BTreeSet::new(),
    };
    for (own, member) in world.members.iter_mut().enumerate() {
        if random.one_in(6) {
            member.cluster = Some(PLAIN);
            world.started.insert((PLAIN.0, own));
        }
    }
    for _ in 0..300 {
        let (own, other) = (random.below(3) as usize, random.below(3) as usize);
        match random.below(100) {
            0 => world.members[own] = Member::default(),
            1 => world.backup = Proposal::Restored(world.backup.digest() + 1),
            2..6 => (world.members[own].is_up, world.members[own].seen) = Default::default(),
            6..20 => world.members[own].is_up = true,
            20..70 => world.ask(own, other),
            _ => world.step(own)?,
        }
    }

    // After the loss of all disks, the members found one cluster from the backup.
    world.backup = Proposal::Restored(world.backup.digest() + 1);
    world.members = [Member {
        is_up: true,
        ..Member::default()
    }; MEMBERS];
    for own in (0..MEMBERS).cycle().take(3 * MEMBERS) {
        (0..MEMBERS).for_each(|other| world.ask(own, other));
        world.step(own)?;
    }
    let restored = Some(ClusterId(world.backup.digest()));
    match world.members.iter().all(|member| member.cluster == restored) {
        true => Ok(()),
        false => Err("the members do not found a cluster"),
    }
}

#[test]
fn members_found_a_cluster_only_with_the_same_data() {
    for seed in 0..SEEDS {
        assert_eq!(check(seed), Ok(()), "seed {seed}");
    }
}

seeded_bugs::test_detection!(seeded_bugs_are_found, FoundingBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));
