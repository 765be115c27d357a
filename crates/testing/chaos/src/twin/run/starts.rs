//! Recognizes the starts after which Quorate does not serve on purpose. It looks only at what the operator has done.

use crate::twin::outcome::UnsafeStart;
use crate::twin::schedule::step::{Action, Settings};
use std::collections::{BTreeMap, BTreeSet};

/// The earlier starts on one data directory.
#[derive(Clone, Copy, Default)]
struct Directory {
    had_force_flag: bool,
    /// It was bootstrapped alone, and no member has been added through it.
    is_alone: bool,
}

/// The bootstrap of a cluster that nobody has waited for yet.
struct Bootstrap {
    settings: Settings,
    /// The addresses at which an empty member was started for it.
    started: BTreeSet<usize>,
}

#[derive(Default)]
pub(super) struct Starts {
    directories: BTreeMap<usize, Directory>,
    bootstraps: Vec<Bootstrap>,
}

impl Starts {
    /// Notes the start of a machine at `address`.
    pub(super) fn on_start(
        &mut self,
        (machine, address): (usize, usize),
        settings: &Settings,
        how: &Action,
        is_empty: bool,
    ) -> Option<UnsafeStart> {
        let (is_forced, is_listed) = (*how == Action::StartForced, *how != Action::StartWithDefaults);
        let lists_others = is_listed && settings.peers.len() > 1;
        let directory = self.directories.entry(machine).or_default();
        if is_empty {
            *directory = Directory {
                had_force_flag: false,
                is_alone: !lists_others,
            };
        }
        let had_force_flag = std::mem::replace(&mut directory.had_force_flag, is_forced);
        directory.is_alone &= is_empty || !is_forced;
        if is_forced && had_force_flag {
            return Some(UnsafeStart::RepeatedForce);
        }
        if directory.is_alone && lists_others {
            return Some(UnsafeStart::LoneMemberListsOthers);
        }
        if is_empty && lists_others && !settings.joins {
            match self.position(settings) {
                Some(at) => drop(self.bootstraps[at].started.insert(address)),
                None => self.bootstraps.push(Bootstrap {
                    settings: settings.clone(),
                    started: [address].into(),
                }),
            }
        }
        None
    }

    /// Notes that the operator waits for a member with these settings, while the machines at some addresses are stalled.
    pub(super) fn on_await(&mut self, settings: &Settings, stalled: &BTreeSet<usize>) -> Option<UnsafeStart> {
        let bootstrap = self.bootstraps.swap_remove(self.position(settings)?);
        let (present, listed) = (
            bootstrap.started.difference(stalled).count(),
            settings.peers.len(),
        );
        (present > listed / 2 && present < listed).then_some(UnsafeStart::PartialBootstrap)
    }

    pub(super) fn on_member_change(&mut self, machine: usize) {
        self.directories.entry(machine).or_default().is_alone = false;
    }

    /// Notes that a machine gets a copy of the files of `source`, or loses its own.
    pub(super) fn on_new_files(&mut self, machine: usize, source: Option<usize>) {
        let copied = source.and_then(|source| self.directories.get(&source).copied());
        self.directories.insert(machine, copied.unwrap_or_default());
    }

    fn position(&self, settings: &Settings) -> Option<usize> {
        self.bootstraps.iter().position(|bootstrap| {
            bootstrap.settings.cluster == settings.cluster && bootstrap.settings.peers == settings.peers
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::twin::schedule::step::{ClusterName, Peer};

    fn settings(size: usize) -> Settings {
        let peer = |address| Peer {
            name: format!("m{address}"),
            address,
        };
        Settings {
            cluster: ClusterName('A'),
            name: String::new(),
            peers: (0..size).map(peer).collect(),
            joins: false,
        }
    }

    /// Fault: an ordinary bootstrap excuses every later outage of its cluster.
    #[test]
    fn only_a_majority_without_the_others_is_a_partial_bootstrap() {
        for (started, stalled, is_partial) in [
            (1, None, false),
            (2, None, true),
            (3, None, false),
            (3, Some(2), true),
        ] {
            let mut starts = Starts::default();
            for machine in 0..started {
                assert_eq!(
                    starts.on_start((machine, machine), &settings(3), &Action::Start, true),
                    None
                );
            }
            let found = starts.on_await(&settings(3), &stalled.into_iter().collect());
            assert_eq!(found, is_partial.then_some(UnsafeStart::PartialBootstrap));
            assert_eq!(starts.on_await(&settings(3), &[2].into()), None);
        }
    }

    #[test]
    fn a_force_or_a_longer_list_is_unsafe_only_without_a_step_in_between() {
        use Action::{Start, StartForced};
        let last = |steps: &[(Action, usize)], grows: bool| {
            let mut starts = Starts::default();
            starts.on_start((0, 0), &settings(1), &Start, true);
            if grows {
                starts.on_member_change(0);
            }
            let found = steps
                .iter()
                .map(|(how, size)| starts.on_start((0, 0), &settings(*size), how, false));
            Vec::from_iter(found).pop().flatten()
        };
        assert_eq!(
            last(&[(StartForced, 1), (StartForced, 1)], true),
            Some(UnsafeStart::RepeatedForce)
        );
        assert_eq!(
            last(&[(StartForced, 1), (Start, 1), (StartForced, 1)], true),
            None
        );
        assert_eq!(
            last(&[(Start, 3)], false),
            Some(UnsafeStart::LoneMemberListsOthers)
        );
        assert_eq!(last(&[(Start, 3)], true), None);
    }
}
