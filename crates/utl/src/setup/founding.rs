//! The permission to create the cluster, which the installers use up.
//!
//! A reinstalled machine looks like a new one, and a member that does not respond may have all the data. So neither the
//! machine nor the network can tell whether the cluster exists, and an installer's result never reaches the workstation.
//! The setup therefore counts the scripts that it has handed out. Once those could have started a majority, the cluster may
//! exist, and no member gets the permission a second time. The members that have never had it are too few to create another.
//!
//! `setup apply` sees the results, so it first gives the permission to all machines, and then deletes it before it starts any.
//!
//! The permission also expires, because copies of the setup and saved scripts keep it. Without its file, as in a setup from
//! version 0.5, there is none.

use std::collections::BTreeSet;
use support::seeded_bugs::seeded_bug;

/// The time of its creation in seconds since 1970, and a line for each member that has had it.
pub(super) const PERMIT: &str = "new-cluster";
const LIFETIME_SECS: i64 = 7 * 86_400;

support::seeded_bugs::declare! {
    /// Bugs that the model of this module must find.
    pub enum FoundingBug {
        /// Every installer may create the cluster.
        NeverUsedUp,
        /// The permission lasts until all members have had it, although a majority is enough for a cluster.
        WaitsForAll,
        /// A missing or damaged file counts as an unused permission.
        ErrorIsAbsence,
        /// An old copy of the setup keeps the permission.
        NeverExpires,
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Permit {
    created_secs: i64,
    holders: BTreeSet<String>,
}

impl Permit {
    pub(super) fn new(now_secs: i64) -> Permit {
        Permit {
            created_secs: now_secs,
            holders: BTreeSet::new(),
        }
    }

    pub(super) fn text(&self) -> String {
        let holders = self.holders.iter().map(|name| format!("{name}\n"));
        format!("{}\n{}", self.created_secs, String::from_iter(holders))
    }

    /// Returns the permit after one more script for `member`, if that may create the cluster. `text` is that of the file,
    /// and `founders` is the number of initial members.
    #[seeded_bug(FoundingBug::NeverUsedUp, permit.holders.contains(member) => false)]
    #[seeded_bug(FoundingBug::WaitsForAll, founders / 2 + 1 => founders)]
    #[seeded_bug(FoundingBug::ErrorIsAbsence, lines.next()?.parse().ok()? => lines.next().map_or(now_secs, |line| line.parse().unwrap_or(now_secs)))]
    #[seeded_bug(FoundingBug::NeverExpires, now_secs >= permit.expiry_secs() => false)]
    pub(super) fn grant(text: &str, member: &str, founders: usize, now_secs: i64) -> Option<Permit> {
        let mut lines = text.lines().map(str::trim);
        let mut permit = Permit::new(lines.next()?.parse().ok()?);
        permit.holders.extend(lines.map(str::to_owned));
        let majority = founders / 2 + 1;
        let may_exist = permit.holders.len() >= majority;
        let is_expired = now_secs >= permit.expiry_secs();
        if is_expired || (may_exist && permit.holders.contains(member)) {
            return None;
        }
        permit.holders.insert(member.to_owned());
        Some(permit)
    }

    /// Returns the permit in a file, if no installer has had it and it has not expired.
    pub(super) fn unused(text: &str, now_secs: i64) -> Option<Permit> {
        let permit = Permit::new(text.trim().parse().ok()?);
        (now_secs < permit.expiry_secs()).then_some(permit)
    }

    pub(super) fn expiry_secs(&self) -> i64 {
        self.created_secs.saturating_add(LIFETIME_SECS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
    enum Machine {
        Empty,
        /// Has refused a script that had the permission, and keeps that for the next one.
        Allowed,
        /// Was started with the permission, and waits for a majority.
        Waiting,
        /// Has the data of the cluster. It may be down, so nobody can rely on hearing from it.
        Member,
    }

    #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
    struct World {
        file: String,
        now_secs: i64,
        machines: Vec<Machine>,
        clusters: usize,
    }

    impl World {
        fn successors(&self) -> Vec<World> {
            let changed = |change: &dyn Fn(&mut World)| {
                let mut next = self.clone();
                change(&mut next);
                next
            };
            let mut all = vec![
                changed(&|next| next.file.clear()),
                changed(&|next| next.file = "damaged".to_owned()),
                // A month later, the setup is restored from the backup of its first day.
                changed(&|next| (next.file, next.now_secs) = (Permit::new(0).text(), 30 * 86_400)),
                changed(&World::found),
            ];
            for (number, machine) in self.machines.iter().copied().enumerate() {
                all.push(changed(&|next| next.machines[number] = Machine::Empty));
                let permit = Permit::grant(
                    &self.file,
                    &number.to_string(),
                    self.machines.len(),
                    self.now_secs,
                );
                let file = permit.as_ref().map_or_else(|| self.file.clone(), Permit::text);
                let is_allowed =
                    machine == Machine::Allowed || (machine == Machine::Empty && permit.is_some());
                // The script is lost, is refused, or starts the member.
                for result in [machine, Machine::Allowed, Machine::Waiting] {
                    all.push(changed(&|next| {
                        next.file.clone_from(&file);
                        next.machines[number] = if is_allowed { result } else { machine };
                    }));
                }
            }
            all
        }

        fn found(&mut self) {
            let size = self.machines.len();
            let waiting = Vec::from_iter(self.machines.iter_mut().filter(|one| **one == Machine::Waiting));
            if 2 * waiting.len() > size {
                waiting.into_iter().for_each(|machine| *machine = Machine::Member);
                self.clusters += 1;
            }
        }
    }

    /// Visits all states, and returns the most clusters that have been created in one.
    fn most_clusters(size: usize) -> usize {
        let mut open = vec![World {
            file: Permit::new(0).text(),
            now_secs: 0,
            machines: vec![Machine::Empty; size],
            clusters: 0,
        }];
        let (mut seen, mut most) = (BTreeSet::new(), 0);
        while let Some(world) = open.pop().filter(|_| most < 2) {
            most = most.max(world.clusters);
            let next = world.successors().into_iter();
            open.extend(next.filter(|next| seen.insert(next.clone())));
        }
        most
    }

    #[test]
    fn a_cluster_is_created_exactly_once() {
        assert_eq!([1, 2, 3, 4, 5].map(most_clusters), [1; 5]);
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, FoundingBug, || most_clusters(3) > 1);
}
