//! Chooses the voters of a restored cluster.
//!
//! A running member ignores its `initial-cluster`, so that setting is often older than the data. But after a disaster, or
//! for a copy on other machines, it is newer. A listed machine is therefore left out only with proof that it was retired.

use model::MemberId;
use state_machine::membership::{Cluster, InitialCluster, Member, member_id};
use std::collections::BTreeSet;
use support::seeded_bugs::seeded_bug;

/// Fewer voters than this are a step of a recovery, and not a size that the operator has chosen.
const VOTERS_MIN: usize = 3;

support::seeded_bugs::declare! {
    /// Bugs that the model of this module must find.
    pub(crate) enum VoterBug {
        /// The setting always wins.
        TrustsSetting,
        /// The data always wins.
        TrustsData,
        /// Only machines that have founded the cluster are recognized as retired.
        KnowsOnlyFounders,
        /// The voters of a forced recovery count as the intended ones.
        KeepsForcedSize,
    }
}

/// The settings of a member, and what it knows about their age.
pub(super) struct Listed<'a> {
    pub(crate) voters: &'a InitialCluster,
    pub(crate) own: &'a str,
    pub(crate) token: &'a str,
    /// Whether the member had the same `initial-cluster` when it last had a quorum.
    pub(crate) is_unchanged: bool,
}

/// The members that a data directory, a snapshot or a backup knows.
#[derive(Clone)]
pub(super) struct Recorded {
    pub(crate) members: Vec<Member>,
    /// The IDs of present and former members.
    pub(crate) ids: BTreeSet<MemberId>,
}

impl Recorded {
    pub(super) fn of(cluster: &Cluster) -> Recorded {
        Recorded {
            members: cluster.members().cloned().collect(),
            ids: cluster
                .members()
                .map(|member| member.id)
                .chain(cluster.removed())
                .collect(),
        }
    }

    /// A restore does not need the old members, so it also works if they are unreadable.
    pub(super) fn of_snapshot(snapshot: &snapshot::BboltReader) -> Option<Recorded> {
        let mut members: Vec<Member> = Vec::new();
        let mut rows = snapshot.rows("members").ok()?;
        while let Some((_, json)) = rows.next().ok()? {
            members.push(serde_json::from_slice(json).ok()?);
        }
        let mut ids = BTreeSet::from_iter(members.iter().map(|member| member.id));
        let mut rows = snapshot.rows("members_removed").ok()?;
        while let Some((id, _)) = rows.next().ok()? {
            ids.insert(MemberId(u64::from_str_radix(str::from_utf8(id).ok()?, 16).ok()?));
        }
        Some(Recorded { members, ids })
    }

    pub(super) fn of_backup(reader: &backup::Reader, replay: &backup::restore::Replay) -> Option<Recorded> {
        Some(Recorded {
            members: serde_json::from_slice(&reader.members(replay.timeline()).ok()??).ok()?,
            ids: replay
                .members()
                .into_iter()
                .chain(replay.removed_members())
                .collect(),
        })
    }

    pub(super) fn voters(&self) -> InitialCluster {
        let voters = self.members.iter().filter(|member| !member.is_learner);
        InitialCluster {
            members: voters
                .map(|voter| (voter.name.clone(), voter.peer_urls.clone()))
                .collect(),
        }
    }
}

/// Returns the listed voters, with the machines that have left `recorded` replaced by those that have joined it.
#[seeded_bug(VoterBug::TrustsSetting, return listed.voters.clone())]
#[seeded_bug(VoterBug::TrustsData, listed.is_unchanged => true)]
#[seeded_bug(VoterBug::KnowsOnlyFounders, listed.is_unchanged => false)]
#[seeded_bug(VoterBug::KeepsForcedSize, current.members.len() >= VOTERS_MIN => true)]
pub(super) fn current(listed: &Listed<'_>, recorded: &Recorded) -> InitialCluster {
    let is_at = |member: &Member, urls: &[String]| member.peer_urls.iter().any(|url| urls.contains(url));
    let is_retired = |urls: &[String]| {
        let has_founded = recorded.ids.contains(&member_id(urls, listed.token, None));
        (listed.is_unchanged || has_founded) && !recorded.members.iter().any(|member| is_at(member, urls))
    };
    let mut current = listed.voters.clone();
    current.members.retain(|_, urls| !is_retired(urls));
    let kept = current.members.len();
    if kept == listed.voters.members.len() || !current.members.contains_key(listed.own) {
        return listed.voters.clone();
    }
    // A learner that is about to replace the retired machine has its name.
    let is_wanted = |member: &&Member| !member.is_learner || listed.voters.members.contains_key(&member.name);
    for member in recorded
        .members
        .iter()
        .filter(is_wanted)
        .filter(|member| member.is_started())
    {
        if !current.members.values().any(|urls| is_at(member, urls)) {
            let entry = current.members.entry(member.name.clone());
            entry.or_insert_with(|| member.peer_urls.clone());
        }
    }
    if current.members.len() > kept || current.members.len() >= VOTERS_MIN {
        return current;
    }
    listed.voters.clone()
}

#[cfg(test)]
mod tests {
    use super::*;
    use state_machine::membership::Change;

    /// An operator who knows which machines should vote, and the settings on the machine `m0`.
    struct World {
        machines: InitialCluster,
        setting: InitialCluster,
        cluster: Cluster,
        count: u64,
    }

    impl World {
        fn address(&mut self) -> Vec<String> {
            self.count += 1;
            vec![format!("http://machine{}:2380", self.count)]
        }

        fn add(&mut self, name: &str) {
            let urls = self.address();
            let member = Member::new(name, &urls, "", Some(1), false).unwrap();
            self.cluster.apply(&Change::Add(member), None).unwrap();
            self.machines.members.insert(name.to_owned(), urls);
        }

        fn remove(&mut self, name: &str) {
            let id = self.cluster.member_by_name(name).unwrap().id;
            self.cluster.apply(&Change::Remove(id), None).unwrap();
            self.machines.members.remove(name);
        }
    }

    /// Returns a story that ends with a restore on other machines than the operator expects.
    fn surprise(seed: u64) -> Option<String> {
        let mut random = support::SplitMix64(seed);
        let size = [3, 5][random.below(2) as usize];
        let text = Vec::from_iter((0..size).map(|n| format!("m{n}=http://first{n}:2380"))).join(",");
        let setting = InitialCluster::parse(&text).unwrap();
        let mut world = World {
            cluster: Cluster::bootstrap(&setting, "token").unwrap(),
            machines: setting.clone(),
            setting,
            count: 0,
        };
        // Only the member's own disk knows the age of its settings. A snapshot knows only the founders.
        let mut has_disk = random.below(2) == 0;
        for step in 0..random.below(5) {
            let others = Vec::from_iter(world.machines.members.keys().skip(1).cloned());
            let name = &others[random.below(others.len() as u64) as usize];
            match random.below(4) {
                0 if has_disk => world.setting = world.machines.clone(),
                1 if others.len() > 2 && world.setting.members.contains_key(name) => world.remove(name),
                kind => {
                    world.remove(name);
                    world.add(&if kind == 2 {
                        format!("n{step}")
                    } else {
                        name.clone()
                    });
                }
            }
        }
        let others = Vec::from_iter(world.machines.members.keys().skip(1).cloned());
        match random.below(3) {
            // A disaster. The operator lists new machines.
            0 => {
                for name in &others[..=random.below(others.len() as u64) as usize] {
                    let address = world.address();
                    world.machines.members.insert(name.clone(), address);
                }
                (world.setting, has_disk) = (world.machines.clone(), false);
            }
            // A forced recovery, which the operator then undoes.
            1 if world.setting == world.machines => {
                others.iter().for_each(|name| world.remove(name));
                world.machines = world.setting.clone();
            }
            _ => {}
        }
        let listed = Listed {
            voters: &world.setting,
            own: "m0",
            token: "token",
            is_unchanged: has_disk,
        };
        let chosen = current(&listed, &Recorded::of(&world.cluster));
        (chosen != world.machines).then(|| format!("seed {seed}: {chosen} instead of {}", world.machines))
    }

    #[test]
    fn a_restore_uses_the_machines_that_the_operator_has() {
        assert_eq!((0..1000).find_map(surprise), None);
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, VoterBug, || (0..1000)
        .find_map(surprise)
        .is_some());
}
