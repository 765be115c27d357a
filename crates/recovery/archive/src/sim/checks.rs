//! The rules of the backup, checked against the objects that the destination really has.

use super::store::{Content, time_ms};
use super::world::{Checked, Who, World, seconds};
use crate::item::{Item, Kind};
use crate::state::PENDING_MAX;
use crate::{Target, Timeline};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Time for which a listing can show an object that is gone.
const STALE: Duration = Duration::from_secs(20);
/// Time after which a member must report a write that cannot be restored.
const ALERT_AFTER: Duration = Duration::from_secs(60 + 120 + 20);

#[derive(Default)]
pub struct Checks {
    /// Time at which an object was last deleted or damaged from outside.
    pub tampered: Option<Duration>,
    pub has_wrong_clock: bool,
    /// Timelines whose claims were deleted from outside, or to which an old member has uploaded.
    pub unclaimed: BTreeSet<Timeline>,
    /// Merged segments of running members that are not stored yet.
    pub failed_merges: BTreeSet<(Who, Item)>,
    /// Time at which a member last deleted a snapshot.
    expired: Option<Duration>,
    owners: BTreeMap<Timeline, usize>,
    times: BTreeMap<(Timeline, u64), u64>,
    /// Restores to a time, and their results.
    probes: Vec<(Timeline, u64, u64)>,
    /// Version of the store, and what it restores if no snapshot is damaged. Listings cannot show damage.
    listed: (u64, BTreeMap<Timeline, Vec<bool>>),
}

macro_rules! ensure {
    ($condition:expr, $($text:tt)*) => {
        if !$condition {
            return Err(format!($($text)*));
        }
    };
}

impl World {
    /// Stores an object, which must agree with the log of its cluster and with the times of earlier objects.
    pub fn put_checked(&mut self, who: Who, item: Item, content: Content, is_damaged: bool) -> Checked {
        self.trace(|| format!("{who:?} stores {}, damaged: {is_damaged}", item.path()));
        let (log, timeline) = (&self.clusters[who.0].log, item.timeline);
        let owner = *self.checks.owners.entry(timeline).or_insert(who.0);
        ensure!(owner == who.0, "two foundings write to {timeline}");
        let is_claimed = !self.checks.unclaimed.contains(&timeline);
        if let (Kind::Segment(name), Content::Entries(entries)) = (item.kind, &content) {
            let indexes = entries.iter().map(|entry| entry.index);
            ensure!(indexes.eq(name.first..=name.last), "{name} has other entries");
            for entry in entries {
                let (index, expected) = (entry.index, log[entry.index as usize].command);
                ensure!(
                    entry.command.as_deref() == expected.as_ref().map(|it| &it[..]),
                    "wrong entry {index}"
                );
                let first = *self
                    .checks
                    .times
                    .entry((timeline, index))
                    .or_insert(entry.time_ms);
                ensure!(
                    first == entry.time_ms || !is_claimed,
                    "rule 3: entry {index} has two times"
                );
            }
        }
        self.checks.failed_merges.remove(&(who, item));
        self.store.put(self.now, item, content, is_damaged);
        if let Kind::Snapshot(name) = item.kind {
            let entry_ms = self
                .checks
                .times
                .get(&(timeline, name.index))
                .copied()
                .unwrap_or(0);
            // Only the correction of a wrong clock lets times go back.
            let is_ordered = entry_ms <= name.time_ms || entry_ms > time_ms(self.now) + 30_000;
            ensure!(
                is_ordered || !is_claimed,
                "rule 3: snapshot {name} is older than its last entry"
            );
        }
        Ok(())
    }

    /// Returns for each index whether any timeline of a cluster restores it.
    fn restorable(&self, cluster: usize) -> Vec<bool> {
        let mut all = vec![false; self.clusters[cluster].log.len()];
        for (timeline, states) in self.store.restorable(false) {
            if self.checks.owners[&timeline] == cluster {
                all.iter_mut().zip(states).for_each(|(all, state)| *all |= state);
            }
        }
        all
    }

    /// Deletes objects, which must not take a state within the retention away.
    pub fn delete_checked(&mut self, who: Who, items: &[Item], evidence: Duration) -> Checked {
        let before = self.restorable(who.0);
        for item in items {
            self.trace(|| format!("{who:?} deletes {}", item.path()));
            let is_own = self.checks.owners[&item.timeline] == who.0;
            ensure!(is_own, "rule 2: {} of another founding is deleted", item.path());
            if matches!(item.kind, Kind::Snapshot(_)) {
                self.checks.expired = Some(self.now);
            }
            self.store.delete(self.now, *item);
        }
        if self.checks.tampered.is_some_and(|then| then + STALE >= evidence) {
            return Ok(());
        }
        let (cluster, after) = (&self.clusters[who.0], self.restorable(who.0));
        for index in (0..before.len()).filter(|index| before[*index] && !after[*index]) {
            let ended = cluster.log.get(index + 1).map_or(self.now, |next| next.at);
            let has_expired = ended + cluster.options.retention <= self.now;
            ensure!(
                has_expired,
                "rule 2: state {index} is lost by deleting {}",
                items[0].path()
            );
        }
        Ok(())
    }

    /// Returns the highest index that the objects of a cluster restore.
    pub fn reach(&self, cluster: usize) -> u64 {
        let timelines = self.checks.listed.1.iter();
        let own = timelines.filter(|(timeline, _)| self.checks.owners[timeline] == cluster);
        own.filter_map(|(_, states)| states.iter().rposition(|state| *state))
            .max()
            .unwrap_or(0) as u64
    }

    pub fn check_step(&mut self) -> Checked {
        if self.checks.listed.0 != self.store.version {
            self.checks.listed = (self.store.version, self.store.restorable(true));
        }
        for who in self.everyone() {
            self.check_report(who)
                .map_err(|error| format!("rule 1: member {who:?} {error}"))?;
        }
        if self.now.as_millis().is_multiple_of(10_000) {
            self.check_past()?;
        }
        Ok(())
    }

    fn check_report(&self, who: Who) -> Checked {
        let (cluster, checks) = (&self.clusters[who.0], &self.checks);
        let member = &cluster.members[who.1];
        let Some(process) = member
            .process
            .as_ref()
            .filter(|_| !member.lacks_backup && !member.is_old)
        else {
            return Ok(());
        };
        let health = process.state.health.lock().clone();
        let is_alerting = process.state.pending(self.now - process.started) >= PENDING_MAX;
        let reach = self.reach(who.0);
        let missing = process.batches.partition_point(|(last, _)| *last <= reach);
        if let Some((last, applied)) = process.batches.get(missing) {
            let since = checks.tampered.unwrap_or_default().max(*applied);
            ensure!(
                is_alerting || self.now < since + ALERT_AFTER,
                "reports health without entry {last}"
            );
        }
        let Some(point) = health.restorable else {
            return Ok(());
        };
        let (timeline, index, listed) = (point.timeline, point.index, process.started + health.listed);
        ensure!(
            checks.owners[&timeline] == who.0,
            "reports the backup of another founding"
        );
        ensure!(
            point.revision == cluster.log[index as usize].revision,
            "reports a wrong revision"
        );
        if checks
            .tampered
            .max(checks.expired)
            .is_some_and(|then| then + STALE >= listed)
        {
            return Ok(());
        }
        let states = checks.listed.1.get(&timeline);
        let is_restorable = states.and_then(|states| states.get(index as usize)) == Some(&true);
        ensure!(
            is_restorable,
            "reports {index} of {timeline}, which cannot be restored"
        );
        if health.broken_since.is_some() && !is_alerting && !checks.has_wrong_clock {
            let is_old_gap = self.store.objects.iter().any(|(item, stored)| {
                let is_behind = matches!(item.kind, Kind::Segment(name) if name.first > index + 1);
                is_behind && item.timeline == timeline && stored.at + PENDING_MAX + STALE < listed
            });
            ensure!(!is_old_gap, "does not report an old gap after {index}");
        }
        Ok(())
    }

    /// Restores to times of the past again, and adds one.
    fn check_past(&mut self) -> Checked {
        let owners = self.checks.owners.iter();
        let Some((&timeline, _)) = owners.rev().find(|(_, owner)| **owner == 0) else {
            return Ok(());
        };
        let (catalog, now_ms) = (self.store.catalog(timeline), time_ms(self.now));
        let is_claimed = !self.checks.unclaimed.contains(&timeline);
        self.checks
            .probes
            .retain(|probe| is_claimed && probe.0 == timeline && probe.1 + 200_000 > now_ms);
        // Without a later entry, the restore ends at a gap or at the end of the log. Without a snapshot after the
        // correction of a clock, it ends at an entry in the future.
        let restore = |target_ms| match self.store.restore(&catalog, Target::Time(target_ms))? {
            (index, Some(next_ms)) if next_ms < now_ms + 30_000 => Some(index),
            _ => None,
        };
        for &(_, target_ms, index) in &self.checks.probes {
            let found = restore(target_ms).unwrap_or(index);
            ensure!(
                found == index,
                "rule 3: time {target_ms} has restored {index}, and restores {found}"
            );
        }
        let target_ms = now_ms - self.random.below(20_000);
        let probe = restore(target_ms).map(|index| (timeline, target_ms, index));
        self.checks.probes.extend(probe);
        Ok(())
    }

    /// Restores the newest timeline of a cluster, which must have all entries up to `index`.
    fn check_restore(&self, cluster: usize, target: Target, index: u64) -> Checked<Timeline> {
        let timelines = self.store.objects.keys().map(|item| item.timeline);
        let newest = timelines
            .rev()
            .find(|timeline| self.checks.owners[timeline] == cluster);
        let timeline = newest.ok_or("rule 4: the destination is empty")?;
        let reached = self.store.restore(&self.store.catalog(timeline), target);
        let is_complete = reached.is_some_and(|(reached, _)| reached >= index);
        ensure!(
            is_complete,
            "rule 4: {target:?} of {timeline} restores {reached:?}, not {index}"
        );
        Ok(timeline)
    }

    /// Checks that the backup heals without faults, that old objects go, and that an orderly stop loses nothing.
    pub fn check_recovery(&mut self) -> Checked {
        let options = self.clusters[0].options.clone();
        let expires = options.snapshot_interval < options.retention;
        self.run(seconds(if expires { 680 } else { 360 }))?;
        // Damage from outside shows only when a snapshot is read, so an operator who finds it asks for a new one.
        if !expires && self.checks.tampered.is_some() {
            let snapshots = self.store.objects.iter().filter(|(_, stored)| stored.is_damaged);
            for (item, _) in snapshots
                .map(|(item, stored)| (*item, stored.at))
                .collect::<Vec<_>>()
            {
                if let Kind::Snapshot(name) = item.kind {
                    self.store.put(
                        self.now,
                        Kind::Request(name).of(item.timeline),
                        Content::Other,
                        false,
                    );
                }
            }
            self.run(seconds(120))?;
        }
        let committed: Vec<u64> = self.clusters.iter().map(|cluster| cluster.committed()).collect();
        self.run(seconds(30))?;
        for (at, cluster) in self.clusters.iter().enumerate() {
            let timeline = self.check_restore(at, Target::Latest, committed[at])?;
            for member in cluster.members.iter().filter(|member| !member.lacks_backup) {
                let process = member.process.as_ref().ok_or("a member is down")?;
                let problem = process.state.problem(self.now - process.started);
                ensure!(
                    problem.is_none(),
                    "rule 4: member {} reports {problem:?}",
                    member.id
                );
            }
            let unmerged = self
                .checks
                .failed_merges
                .iter()
                .find(|(_, item)| item.timeline == timeline);
            ensure!(unmerged.is_none(), "a merge was not repeated: {unmerged:?}");
            self.check_rest(at, timeline)?;
        }
        self.write_percent = 60;
        self.run(seconds(60))?;
        let committed = self.clusters[0].committed();
        self.run(seconds(30))?;
        let uploaders = self.uploaders(0);
        ensure!(uploaders.len() == 1, "rule 4: the uploaders are {uploaders:?}");
        // A member whose clock was wrong needs uploads to learn the time of the destination.
        if self.checks.has_wrong_clock {
            self.run(seconds(90))?;
        }
        self.check_restore(0, Target::Time(time_ms(self.now)), committed)?;
        self.write_percent = 100;
        self.step()?;
        self.write_percent = 0;
        let committed = self.clusters[0].committed();
        for at in 0..self.clusters[0].members.len() {
            self.clusters[0].members[at].restart = Duration::MAX;
            self.stop((0, at));
        }
        self.run(seconds(6))?;
        ensure!(
            self.clusters[0]
                .members
                .iter()
                .all(|member| member.process.is_none()),
            "a stop does not end"
        );
        self.check_restore(0, Target::Latest, committed).map(drop)
    }

    /// Checks that a cluster has no objects left that it should have deleted.
    fn check_rest(&self, at: usize, current: Timeline) -> Checked {
        let (options, objects) = (&self.clusters[at].options, &self.store.objects);
        let can_expire = options.snapshot_interval < options.retention && !self.checks.has_wrong_clock;
        let oldest = self
            .now
            .saturating_sub(options.retention + options.snapshot_interval * 2 + seconds(120));
        let last_claim = objects
            .keys()
            .rfind(|item| item.timeline == current && matches!(item.kind, Kind::Claim(_)));
        for (item, stored) in objects
            .iter()
            .filter(|(item, _)| self.checks.owners[&item.timeline] == at)
        {
            let founding = self.clusters[at]
                .founding
                .map(|id| Kind::Founding(id).of(item.timeline));
            let is_provable =
                item.timeline == current || founding.is_some_and(|item| objects.contains_key(&item));
            let must_go = match item.kind {
                Kind::Snapshot(_) => can_expire && is_provable,
                Kind::Request(_) => item.timeline == current,
                Kind::Claim(_) => {
                    item.timeline == current && Some(item) != last_claim && self.write_percent > 0
                }
                _ => false,
            };
            let oldest = if can_expire {
                oldest
            } else {
                self.now - seconds(300)
            };
            ensure!(!must_go || stored.at >= oldest, "{} is not deleted", item.path());
        }
        Ok(())
    }
}
