//! The operator's own writes, and the rules across histories that must hold at every step.
//!
//! Each write has a key of its own, so the keys of a member show its history without any help from the product.

mod authority;

use super::steps::{HOSTS, Operator};
use crate::host::volume::ForceFlag;
use crate::host::writes::{Writes, writes_of};
use crate::oracle::Violation;
use crate::world::time::{Nanos, SECOND};
use model::pb::etcdserverpb as pb;
use node::Handle;
use parking_lot::Mutex;
use startup::Started;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Time in which two histories that can reach each other must notice it. A former member is asked every two seconds, and
/// the request before may have been lost in a partition.
const NOTICE_TIME: Nanos = 9 * SECOND;

/// An acknowledged write.
struct Acknowledged {
    number: u32,
    host: usize,
    sent: Nanos,
    founding: Option<u128>,
    /// The writes that its member had then, with this one.
    state: Writes,
}

/// The knowledge of the checks.
#[derive(Default)]
pub(crate) struct Checks {
    pub acts: authority::Acts,
    sent: u32,
    arrived: Arc<Mutex<Vec<Acknowledged>>>,
    /// The writes that preceded each acknowledged one.
    histories: BTreeMap<u32, Writes>,
    /// Acknowledged writes with the times of their responses, by founding.
    acknowledged: BTreeMap<u128, Vec<(u32, Nanos)>>,
    /// The history of each write that was acknowledged after a split by a copy.
    branches: BTreeMap<u32, usize>,
    /// Foundings whose ID can serve a second history.
    pub reusable: BTreeSet<u128>,
    /// Time of the last write that the process of each host has acknowledged.
    pub acknowledged_at: [Nanos; HOSTS],
    /// Time at which a member of each founding has first had its ID.
    founded_at: BTreeMap<u128, Nanos>,
    /// Number of times that the operator has replaced or forced a volume.
    pub volume_changes: u64,
    /// Time at which the operator has last replaced a volume.
    pub mounted_at: Nanos,
    /// Time since which two hosts with diverged histories have shared an address without both reporting it.
    conflicts: BTreeMap<(usize, usize), Nanos>,
    /// The members that the backup named when the process of a host restored it.
    restored: [Option<Vec<state_machine::membership::Member>>; HOSTS],
    /// The applied index at which the state of each host was last read.
    read_at: [u64; HOSTS],
}

impl Checks {
    /// Returns a write that a state has without all writes before it. Such a state mixes two histories, or has a hole.
    pub(crate) fn stray_write(&self, state: &Writes) -> Option<u32> {
        let is_stray = |write: &u32| {
            self.histories
                .get(write)
                .is_some_and(|before| !before.is_subset(state))
        };
        state.iter().copied().find(is_stray)
    }

    pub(crate) fn acknowledged_in(&self, founding: Option<u128>) -> impl Iterator<Item = u32> {
        founding
            .and_then(|founding| self.acknowledged.get(&founding))
            .into_iter()
            .flatten()
            .map(|(write, _)| *write)
    }

    /// Returns whether two hosts serve different histories, and have yet to report that.
    pub(crate) fn has_conflicts(&self) -> bool {
        !self.conflicts.is_empty()
    }
}

impl Operator<'_> {
    /// Sometimes sends a write to a host that serves.
    pub(super) fn write(&mut self) {
        let host = self.sim.rng.below(2 * HOSTS as u64) as usize;
        let host_now = self
            .sim
            .hosts
            .get(host)
            .filter(|_| self.sim.now >= self.sim.quiet_until);
        let Some((node, process)) = host_now.and_then(|it| it.serving().zip(it.process())) else {
            return;
        };
        self.checks.sent += 1;
        let (node, number, sent, arrived) = (
            node.clone(),
            self.checks.sent,
            self.sim.now,
            self.checks.arrived.clone(),
        );
        process.spawn(async move {
            let key = number.to_be_bytes().to_vec().into();
            let put = model::Request::Put(pb::PutRequest {
                key,
                value: format!("operator.{number}").into(),
                ..Default::default()
            });
            if node.propose(put, &node.root()).await.is_ok() {
                let state = writes_of(&*node.view());
                arrived.lock().push(Acknowledged {
                    number,
                    host,
                    sent,
                    founding: node.founding(),
                    state,
                });
            }
        });
    }

    pub(super) fn on_started(&mut self, number: usize, started: &Started) {
        let host = &mut self.sim.hosts[number];
        let backup = host
            .flags
            .backup
            .as_ref()
            .filter(|_| host.was_blank && started.members.is_empty() && !started.is_forced);
        self.checks.restored[number] = backup.and_then(|backup| backup.members().ok());
        let volume = &mut host.volume;
        volume
            .initial_cluster
            .get_or_insert_with(|| host.flags.initial_cluster.clone());
        volume.has_joined = (volume.has_joined || started.is_joining) && !started.is_forced;
        volume.has_founded =
            (volume.has_founded || !(started.is_joining || started.members.is_empty())) && !started.is_forced;
        if started.is_joining {
            // It has no entries, so it has no history that could have yielded.
            volume.yielded_at = None;
        }
        if started.is_forced {
            // A force names no other member.
            volume.initial_cluster = Some(String::new());
            // A member belongs to its cluster from its first start on, even if it has never become ready.
            let joined = volume.last_founding.map(|founding| founding.0);
            let founding = volume
                .founding
                .or(joined)
                .filter(|_| volume.address.is_none_or(|address| address == number));
            self.checks.acts.forced.extend(founding);
            // A flag that was left in the settings is not a decision of the operator.
            if !std::mem::replace(&mut volume.has_force_flag, true) {
                volume.forced_from = volume.founding.filter(|_| volume.address == Some(number));
                volume.yielded_at = None;
                self.checks.volume_changes += 1;
            }
        }
        volume.has_force_flag &= host.flags.force;
    }

    pub(super) fn check(&mut self) -> Result<(), Violation> {
        self.check_writes()?;
        self.check_revisions()?;
        self.note_quorums();
        self.check_forks()
    }

    pub(super) fn check_writes(&mut self) -> Result<(), Violation> {
        (0..HOSTS).try_for_each(|host| self.check_state(host))?;
        let arrived = std::mem::take(&mut *self.checks.arrived.lock());
        arrived.into_iter().try_for_each(|write| self.check_write(write))
    }

    pub(super) fn count_exemptions(&mut self) {
        let exempt = self
            .sim
            .histories
            .exempt
            .iter()
            .filter(|write| self.checks.histories.contains_key(write));
        self.sim.totals.count("exempt writes", exempt.count() as u64);
    }

    /// Checks that a member has one history, and never loses a write.
    fn check_state(&mut self, number: usize) -> Result<(), Violation> {
        let (is_serving, host) = (
            self.sim.hosts[number].serving().is_some(),
            &mut self.sim.hosts[number],
        );
        let Some((process, member)) = host.process.as_ref().zip(host.member.as_mut()) else {
            self.checks.acknowledged_at[number] = 0;
            return Ok(());
        };
        let (node, volume) = (&process.node, &mut host.volume);
        if let Some(founding) = node.founding() {
            self.checks.founded_at.entry(founding).or_insert(self.sim.now);
            self.checks.acts.note_bootstrap(founding, volume);
        }
        let (is_new, applied) = (
            is_serving && !std::mem::replace(&mut member.has_served, true),
            node.applied().0,
        );
        // A replica without a leader serves before it has learned what is committed.
        let is_current = member.has_served && crate::host::ready(node.ready()).is_some();
        if is_current && (is_new || self.checks.read_at[number] != applied) {
            let writes = writes_of(&*node.view());
            if let Some(lost) = volume
                .writes
                .difference(&writes)
                .find(|lost| !self.sim.histories.exempt.contains(lost))
            {
                return Err(format!("h{number} has lost the write {lost}"));
            }
            volume
                .shown_at
                .extend(writes.difference(&volume.writes).map(|write| (*write, applied)));
            (volume.writes, volume.founding, self.checks.read_at[number]) =
                (writes, node.founding(), applied);
        }
        if is_new && volume.dir.join("member/snap/db").exists() {
            return Err(format!("h{number} has a member/snap/db without its data"));
        }
        if is_serving && !volume.has_served {
            volume.served_since = Some(self.sim.now);
            if !volume.has_joined && !volume.has_founded {
                self.checks.acts.restores.push(self.sim.now);
            }
        }
        volume.has_served |= is_serving;
        volume.has_had_peers |= is_serving && node.cluster().members().len() > 1;
        if is_serving && volume.force_flag == ForceFlag::Given {
            volume.force_flag = ForceFlag::Spent;
        }
        volume.was_removed |= node.is_removed();
        if is_new
            && node
                .cluster()
                .member(node.member_id())
                .is_some_and(|it| it.peer_urls.contains(&host.url))
        {
            volume.address = Some(number);
        }
        let is_founder = (member.was_empty || self.checks.restored[number].is_some()) && !volume.has_joined;
        match is_new && is_founder {
            true => self
                .check_founder(number)
                .and_then(|()| self.check_restored(number)),
            false => Ok(()),
        }
    }

    /// Checks that a restore on start has not left voters of the lost cluster out, unless it has new machines instead.
    fn check_restored(&self, number: usize) -> Result<(), Violation> {
        let Some((named, node)) = self.checks.restored[number]
            .as_ref()
            .zip(self.sim.hosts[number].node())
        else {
            return Ok(());
        };
        let named = named
            .iter()
            .filter(|it| !it.is_learner && !it.client_urls.is_empty());
        let named: BTreeSet<Vec<String>> = named.map(|it| it.peer_urls.clone()).collect();
        let founders: BTreeSet<Vec<String>> =
            node.cluster().members().map(|it| it.peer_urls.clone()).collect();
        match founders.is_subset(&named) && founders != named {
            true => Err(format!(
                "h{number} has restored the backup without the other voters of its cluster"
            )),
            false => Ok(()),
        }
    }

    /// Checks that a member without data has not founded a cluster while one with data was there to stop it.
    fn check_founder(&self, number: usize) -> Result<(), Violation> {
        let founder = &self.sim.hosts[number];
        let founding = founder.node().and_then(Handle::founding);
        let is_late = founding.is_some_and(|id| self.checks.founded_at[&id] < founder.started_at);
        let is_settled = !self.sim.net.is_cut() && self.healed_at + SECOND < founder.started_at;
        for (other, host) in self
            .sim
            .hosts
            .iter()
            .enumerate()
            .filter(|_| is_settled && !is_late)
        {
            let Some((node, member)) = host.node().zip(host.member.as_ref()) else {
                continue;
            };
            let has_data = member.has_served && member.since + SECOND < founder.started_at;
            let is_known = founder.flags.initial_cluster.contains(&host.url);
            // A forced copy does not call the address of its original, which its own entry has kept.
            let is_calling = self
                .listed(other, number)
                .is_some_and(|it| !it.client_urls.is_empty() && it.id != node.member_id());
            if has_data && (is_known || is_calling) && node.founding() != founding {
                return Err(format!(
                    "h{number} has founded a cluster although h{other} has data"
                ));
            }
        }
        Ok(())
    }

    /// Returns the member that `host` lists at the address of `other`.
    pub(super) fn listed(&self, host: usize, other: usize) -> Option<state_machine::membership::Member> {
        let cluster = self.sim.hosts[host].node()?.cluster();
        cluster
            .listed()
            .find(|it| it.peer_urls.contains(&self.sim.hosts[other].url))
            .cloned()
    }

    /// Checks that an acknowledged write follows all earlier ones of its founding.
    fn check_write(&mut self, write: Acknowledged) -> Result<(), Violation> {
        let Acknowledged {
            number,
            host,
            sent,
            founding,
            state,
        } = write;
        self.sim.count("acknowledged writes");
        self.sim
            .trace
            .lock()
            .add_to_hash(u64::from(number) << 8 | host as u64);
        let Some(founding) = founding else {
            return Ok(());
        };
        self.checks.acknowledged_at[host] = self.sim.now;
        let is_kept = self.checks.acts.kept == Some(founding);
        if !is_kept && self.sim.hosts[host].volume.yielded_at == Some(self.checks.volume_changes) {
            return Err(format!(
                "h{host} has yielded to another history, but acknowledges a write"
            ));
        }
        if self.sim.hosts[host].volume.is_forked {
            self.sim.histories.exempt.insert(number);
            self.checks.histories.insert(number, Writes::new());
            return Ok(());
        }
        if let Some(write) = self.checks.stray_write(&state) {
            let missing = Vec::from_iter(self.checks.histories[&write].difference(&state));
            return Err(format!(
                "h{host} has the write {write} without {missing:?} before it"
            ));
        }
        if self.sim.hosts[host].volume.is_split || self.checks.reusable.contains(&founding) {
            // An operator who mounts the disks of the other branch again gives up this one.
            let own = self.sim.history_of(host);
            let others = self
                .checks
                .branches
                .iter()
                .filter(|(write, branch)| **branch != own && !state.contains(write));
            self.sim.histories.exempt.extend(others.map(|(write, _)| write));
            self.checks.branches.insert(number, own);
        }
        let earlier = self.checks.acknowledged.entry(founding).or_default();
        let lost = earlier.iter().find(|(write, at)| {
            *at < sent && !state.contains(write) && !self.sim.histories.exempt.contains(write)
        });
        if let Some((lost, _)) = lost {
            return Err(format!(
                "h{host} acknowledges the write {number} without the acknowledged write {lost}"
            ));
        }
        let before = state
            .iter()
            .filter(|it| earlier.iter().any(|(write, at)| write == *it && *at < sent));
        self.checks.histories.insert(number, before.copied().collect());
        earlier.push((number, self.sim.now));
        Ok(())
    }

    /// Returns the errors in the status of a host that runs.
    pub(super) fn problems(&self, host: usize) -> Option<Vec<String>> {
        let process = self.sim.hosts[host].process()?;
        // Outside its runtime, the backup would read the real clock.
        Some(
            process
                .within(|| process.node.maintenance().status(&process.node.root()))
                .ok()?
                .errors,
        )
    }

    pub(super) fn reports_other_history(&self, host: usize) -> bool {
        self.problems(host)
            .iter()
            .flatten()
            .any(|error| model::sentences::reports_other_history(error))
    }

    /// Checks that two histories do not both acknowledge writes for long, unless both report it. That applies if one lists
    /// the address of the other for a peer, or if both were forced from one cluster.
    fn check_forks(&mut self) -> Result<(), Violation> {
        let before = std::mem::take(&mut self.checks.conflicts);
        let pairs = (0..HOSTS).flat_map(|one| (0..HOSTS).map(move |other| (one, other)));
        for (one, other) in pairs.filter(|(one, other)| one != other && !self.sim.net.is_cut()) {
            let (first, second) = (&self.sim.hosts[one], &self.sim.hosts[other]);
            let has_served = |host: &crate::host::Host| host.member.as_ref().is_some_and(|it| it.has_served);
            let (mine, theirs) = (&first.volume.writes, &second.volume.writes);
            if !has_served(first) || !has_served(second) || mine.is_subset(theirs) || theirs.is_subset(mine) {
                continue;
            }
            let is_peer =
                |it: &state_machine::membership::Member| Some(it.id) != first.node().map(Handle::member_id);
            let has_address = self.listed(one, other).filter(is_peer).is_some();
            let are_siblings =
                first.volume.forced_from.is_some() && first.volume.forced_from == second.volume.forced_from;
            if (!has_address && !are_siblings)
                || (self.reports_other_history(one) && self.reports_other_history(other))
            {
                continue;
            }
            let since = before.get(&(one, other)).copied().unwrap_or(self.sim.now);
            self.checks.conflicts.insert((one, other), since);
            if self.checks.acknowledged_at[one].min(self.checks.acknowledged_at[other]) > since + NOTICE_TIME
            {
                return Err(format!(
                    "h{one} and h{other} both acknowledge writes, with different histories and without a report"
                ));
            }
        }
        Ok(())
    }
}
