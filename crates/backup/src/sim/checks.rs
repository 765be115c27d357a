//! The rules of the backup, checked against the objects that the destination really has.

use super::operator::Latest;
use super::store::{Content, time_ms};
use super::world::{Checked, Who, World};
use crate::applied::state::PENDING_MAX;
use crate::format::item::{Item, Kind};
use crate::{Target, Timeline};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Time for which a listing can show an object that is gone.
const STALE: Duration = Duration::from_secs(20);
/// Time after which a member has read a merged segment. Until then its name counts, because listings cannot show damage.
const MERGE_READ_AFTER: Duration = Duration::from_secs(60 + 10);
/// Time after which a member must report a write that cannot be restored.
const ALERT_AFTER: Duration = Duration::from_secs(60 + 120 + 20);
/// Greatest error of an entry's time: the delay of its uploader, the error of its clock, and one step.
const TIME_ERROR: Duration = Duration::from_secs(3 + 3 + 1);

#[derive(Default)]
pub(crate) struct Checks {
    /// Time at which an object was last deleted or damaged from outside.
    pub(crate) tampered: Option<Duration>,
    /// Time at which the destination last accepted a merged segment and stored only a part of it.
    cut_merge: Option<Duration>,
    pub(crate) has_wrong_clock: bool,
    pub(crate) was_locked: bool,
    /// A stopping member has reported that the destination lacks its last writes.
    pub(crate) has_warned_at_stop: bool,
    /// Timelines whose claims were deleted from outside.
    pub(crate) unclaimed: BTreeSet<Timeline>,
    /// Merged segments of running members that are not stored yet.
    pub(crate) failed_merges: BTreeSet<(Who, Item)>,
    /// Time at which a member last deleted a snapshot.
    expired: Option<Duration>,
    /// The cluster whose history each timeline has.
    pub(crate) owners: BTreeMap<Timeline, usize>,
    /// Highest index that was stored in each timeline.
    pub(crate) ends: BTreeMap<Timeline, u64>,
    /// For each timeline, the other history in use that its member knew of at the beginning.
    pub(crate) forks: BTreeMap<Timeline, Option<Timeline>>,
    /// The operator has done something after which two timelines can be meant.
    pub(crate) needs_choice: bool,
    /// The result of `restore --latest`, and the time of its last change.
    pub(crate) latest: (Latest, Duration),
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
pub(super) use ensure;

impl World {
    /// Stores an object, which must agree with the log of its cluster and with the times of earlier objects.
    pub(crate) fn put_checked(
        &mut self,
        who: Who,
        item: Item,
        content: Content,
        is_damaged: bool,
    ) -> Checked {
        self.trace(|| format!("{who:?} stores {}, damaged: {is_damaged}", item.path()));
        self.check_history(who, item)?;
        let (log, timeline) = (&self.clusters[who.0].log, item.timeline);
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
        if is_damaged && matches!(item.kind, Kind::Segment(_)) {
            self.checks.cut_merge = Some(self.now);
        }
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

    /// Checks the checksum that lets a restore prove that an object continues the log.
    pub(crate) fn check_link(&self, who: Who, index: u64, link: Option<u32>) -> Checked {
        let log = &self.clusters[who.0].log[..=index as usize];
        let start = log.iter().rposition(|entry| entry.command.is_some()).unwrap_or(0);
        let expected = (start..log.len()).fold(0, |sum, at| {
            state_machine::lineage::checksum(
                sum,
                at as u64,
                1,
                log[at].command.as_ref().map(|command| &command[..]),
            )
        });
        ensure!(
            link.is_none_or(|link| link == expected),
            "wrong checksum of entry {index}"
        );
        Ok(())
    }

    /// Returns for each index whether any timeline of a cluster restores it.
    fn restorable(&self, cluster: usize) -> Vec<bool> {
        let mut all = vec![false; self.clusters[cluster].log.len()];
        for (timeline, states) in self.store.restorable(false) {
            let own = states
                .into_iter()
                .take(self.shared(timeline, cluster).saturating_add(1) as usize);
            all.iter_mut().zip(own).for_each(|(all, state)| *all |= state);
        }
        all
    }

    /// Deletes objects, which must not take a state within the retention away.
    pub(crate) fn delete_checked(&mut self, who: Who, items: &[Item], evidence: Duration) -> Checked {
        // A copy that still runs must keep the states in its own timelines, too.
        let is_hit = |at: usize| items.iter().any(|item| self.checks.owners[&item.timeline] == at);
        let running = (0..self.clusters.len())
            .filter(|at| *at == who.0 || (self.now < self.clusters[*at].end && is_hit(*at)));
        let before: Vec<(usize, Vec<bool>)> = running.map(|at| (at, self.restorable(at))).collect();
        for item in items {
            self.trace(|| format!("{who:?} deletes {}", item.path()));
            let content = self.store.objects.get(item).map(|stored| &stored.content);
            let is_running = item.kind.is_partial() && matches!(content, Some(Content::Other));
            ensure!(
                !is_running,
                "rule 2: the running upload {} is deleted",
                item.path()
            );
            let is_own = self.shared(item.timeline, who.0) > 0;
            ensure!(is_own, "rule 2: {} of another founding is deleted", item.path());
            if matches!(item.kind, Kind::Snapshot(_)) {
                self.checks.expired = Some(self.now);
            }
            self.store.delete(self.now, *item);
        }
        if self.checks.tampered.is_some_and(|then| then + STALE >= evidence) {
            return Ok(());
        }
        for (at, before) in before {
            let (cluster, after) = (&self.clusters[at], self.restorable(at));
            for index in (0..before.len()).filter(|index| before[*index] && !after[*index]) {
                let ended = cluster.log.get(index + 1).map_or(self.now, |next| next.at);
                let has_expired = ended + cluster.options.retention <= self.now;
                ensure!(
                    has_expired,
                    "rule 2: state {index} is lost by deleting {}",
                    items[0].path()
                );
            }
        }
        Ok(())
    }

    /// Returns the highest index that the objects of a cluster restore.
    pub(crate) fn reach(&self, cluster: usize) -> u64 {
        let timelines = self.checks.listed.1.keys();
        timelines
            .map(|timeline| self.reach_in(*timeline, cluster))
            .max()
            .unwrap_or(0)
    }

    /// Returns the index up to which the newest state of a timeline has the entries of a cluster.
    fn reach_in(&self, timeline: Timeline, cluster: usize) -> u64 {
        let states = self.checks.listed.1.get(&timeline);
        let last = states.and_then(|states| states.iter().rposition(|state| *state));
        (last.unwrap_or(0) as u64).min(self.shared(timeline, cluster))
    }

    pub(crate) fn check_step(&mut self) -> Checked {
        if self.checks.listed.0 != self.store.version {
            self.checks.listed = (self.store.version, self.store.restorable(true));
            let latest = self.latest();
            if latest != self.checks.latest.0 {
                self.checks.latest = (latest, self.now);
            }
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
        let Some(process) = member.process.as_ref().filter(|_| !member.lacks_backup) else {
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
        let returned = match checks.latest.0 {
            Latest::Timeline(timeline) => self.reach_in(timeline, who.0),
            Latest::Nothing | Latest::Choice => 0,
        };
        if let Some((last, applied)) = process.batches.iter().find(|(last, _)| *last > returned) {
            let since = checks
                .tampered
                .unwrap_or_default()
                .max(*applied)
                .max(checks.latest.1)
                .max(process.leaderless);
            ensure!(
                is_alerting || health.contest.is_some() || self.now < since + ALERT_AFTER,
                "reports health although a restore of {:?} lacks entry {last}",
                checks.latest.0
            );
        }
        let Some(point) = health.restorable else {
            return Ok(());
        };
        let (timeline, index, listed) = (point.timeline, point.index, process.started + health.listed);
        ensure!(
            index <= self.shared(timeline, who.0),
            "reports the backup of another history"
        );
        ensure!(
            point.revision == cluster.log[index as usize].revision,
            "reports a wrong revision"
        );
        // Such a segment seems to replace a piece that was deleted from outside.
        let unread = checks
            .tampered
            .and(checks.cut_merge)
            .map(|then| then + MERGE_READ_AFTER);
        if checks
            .tampered
            .max(checks.expired)
            .max(unread)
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
        let (usage, log) = (self.usage(), &self.clusters[0].log);
        for target_ms in (1..20).map(|step| now_ms - step * 10_000 - 500) {
            let exact =
                restore(target_ms).filter(|index| usage.untimed_at(timeline, *index, target_ms).is_none());
            let next = exact.and_then(|index| {
                log.iter()
                    .skip(index as usize + 1)
                    .find(|next| next.command.is_some())
            });
            let is_missing = next.is_some_and(|next| time_ms(next.at + TIME_ERROR) < target_ms);
            ensure!(
                !is_missing || !is_claimed || self.checks.has_wrong_clock || self.checks.tampered.is_some(),
                "rule 3: time {target_ms} restores {exact:?}, and lacks an earlier entry"
            );
        }
        let target_ms = now_ms - self.random.below(20_000);
        let probe = restore(target_ms).map(|index| (timeline, target_ms, index));
        self.checks.probes.extend(probe);
        Ok(())
    }
}
