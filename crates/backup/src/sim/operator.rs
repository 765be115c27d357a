//! Actions of an operator that create a second history, and the rules for two histories in one destination.

use super::cluster::{Cluster, Member};
use super::store::Content;
use super::world::{Checked, Who, World, seconds};
use crate::format::item::{Item, Kind};
use crate::{Extent, Timeline, Usage};
use std::time::Duration;

/// The result of `restore --latest`.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(crate) enum Latest {
    #[default]
    Nothing,
    Choice,
    Timeline(Timeline),
}

impl World {
    /// Returns a cluster on copies of the first one's disks, which lack up to `lost` entries.
    fn copy(&self, lost: u64) -> Cluster {
        let first = &self.clusters[0];
        let mut copy = Cluster::new(first.id, first.founding, first.options.clone(), 1..1);
        let last = first.committed().saturating_sub(lost).max(1);
        copy.log = first.log[..=last as usize].to_vec();
        copy.members.extend(first.members.iter().map(|member| Member {
            id: member.id,
            applied: member.applied.min(last),
            lacks_backup: member.lacks_backup,
            ..Member::default()
        }));
        copy.key = first.key;
        copy
    }

    /// Returns a cluster that is restored with a raised revision.
    fn restored(&mut self) -> Cluster {
        let (first, id) = (&self.clusters[0], self.random.pick(&[7, 7, 8]));
        let mut restored = Cluster::new(
            id,
            Some(2),
            first.options.clone(),
            1..first.members.len() as u64 + 1,
        );
        restored.log[0].revision = 1_000_000;
        restored.commit(self.now, Some(self.random.next()));
        restored
    }

    /// Starts a copy of the disks, or a restored cluster, beside the first cluster or while that is stopped.
    pub(crate) fn start_beside(&mut self, is_copy: bool, until: Duration) {
        let lost = self.random.pick(&[0, 0, 3, 50]);
        let mut second = if is_copy { self.copy(lost) } else { self.restored() };
        second.end = self.random.pick(&[until, until, Duration::MAX]);
        self.clusters.push(second);
        if self.random.one_in(2) {
            self.halt(0, until);
        }
        self.checks.needs_choice = true;
    }

    /// Replaces the first cluster for good: by older copies of its disks, or by a restored cluster.
    pub(crate) fn replace(&mut self, is_copy: bool) {
        let lost = self.random.pick(&[2, 10, 50]);
        let successor = if is_copy { self.copy(lost) } else { self.restored() };
        self.halt(0, Duration::MAX);
        self.clusters[0].end = self.now;
        self.clusters.insert(0, successor);
        self.checks.owners.values_mut().for_each(|owner| *owner = 1);
        self.requests.iter_mut().for_each(|request| request.who.0 = 1);
        // A late request can add writes to the old timeline, which the restored cluster lacks.
        self.checks.needs_choice = is_copy || !self.requests.is_empty();
    }

    pub(crate) fn halt(&mut self, cluster: usize, until: Duration) {
        for at in 0..self.clusters[cluster].members.len() {
            self.clusters[cluster].members[at].restart = until;
            self.kill((cluster, at));
        }
    }

    /// Follows the manual: stops the second cluster, and chooses the timeline of the first if its members ask for it.
    pub(crate) fn end_contest(&mut self) -> Checked {
        if self.clusters.len() == 1 {
            return Ok(());
        }
        self.clusters[1].end = self.now;
        self.run(seconds(90))?;
        let processes = self.clusters[0]
            .members
            .iter()
            .filter_map(|member| member.process.as_ref());
        let reports = processes.map(|process| process.state.health.lock().clone());
        let asking = reports.filter(|health| health.contest.is_some());
        let Some(timeline) = asking
            .filter_map(|health| Some(health.restorable?.timeline))
            .max()
        else {
            return Ok(());
        };
        if !self.checks.needs_choice {
            return Err("rule 5: an ordinary restore needs a choice".to_owned());
        }
        let ends = self.store.objects.keys().filter_map(|item| match item.kind {
            Kind::Segment(name) => Some(name.time_ms),
            Kind::Snapshot(name) => Some(name.time_ms),
            _ => None,
        });
        let mark = self.usage().choice(timeline, ends.max().unwrap_or(0));
        self.store.put(self.now, mark, Content::Other, false);
        self.run(seconds(60))
    }

    pub(crate) fn usage(&self) -> Usage {
        Usage::of(self.store.objects.keys().copied())
    }

    /// Selects a timeline as the tools do.
    pub(crate) fn latest(&self) -> Latest {
        let (usage, catalog) = (self.usage(), self.store.listing());
        let timelines = catalog.timelines.iter();
        let mut extents: Vec<Extent> = timelines
            .filter_map(|(timeline, objects)| Extent::new(*timeline, objects))
            .collect();
        extents.sort_by_key(|extent| usage.rank(extent.timeline));
        match extents.pop() {
            None => Latest::Nothing,
            Some(newest)
                if extents
                    .iter()
                    .any(|older| usage.conflict(older, &newest).is_some()) =>
            {
                Latest::Choice
            }
            Some(newest) => Latest::Timeline(newest.timeline),
        }
    }

    /// Returns the index up to which a timeline has the history of a cluster, as far as it has entries.
    pub(crate) fn shared(&self, timeline: Timeline, cluster: usize) -> u64 {
        match &self.clusters[..] {
            _ if self.checks.owners[&timeline] == cluster => u64::MAX,
            [one, two] if one.founding == two.founding => {
                let pairs = one.log.iter().zip(&two.log);
                pairs.take_while(|(one, two)| one.command == two.command).count() as u64 - 1
            }
            _ => 0,
        }
    }

    /// Checks that an object does not join two histories, and that a fork does not replace its parent unasked.
    pub(crate) fn check_history(&mut self, who: Who, item: Item) -> Checked {
        let timeline = item.timeline;
        self.checks.owners.entry(timeline).or_insert(who.0);
        let shared = self.shared(timeline, who.0);
        if shared == 0 {
            return Err(format!("two foundings write to {timeline}"));
        }
        let last = match item.kind {
            Kind::Segment(name) => name.last,
            Kind::Snapshot(name) => name.index,
            _ => return Ok(()),
        };
        let end = self.checks.ends.entry(timeline).or_default();
        // Claims that are deleted from outside no longer keep two histories apart.
        if last > shared && *end > shared && !self.checks.unclaimed.contains(&timeline) {
            return Err(format!("rule 5: {} joins two histories", item.path()));
        }
        *end = last.max(*end);
        if last > shared {
            self.checks.owners.insert(timeline, who.0);
        }
        let parent = self
            .checks
            .forks
            .get_mut(&timeline)
            .filter(|_| matches!(item.kind, Kind::Snapshot(_)));
        let parent = parent.and_then(Option::take);
        let is_marked =
            |parent: &Timeline| self.store.objects.contains_key(&Kind::Fork(*parent).of(timeline));
        if parent.is_some_and(|parent| !is_marked(&parent)) && self.checks.tampered.is_none() {
            return Err(format!(
                "rule 5: {timeline} replaces another history without a choice"
            ));
        }
        Ok(())
    }

    /// Records what a member knows when it sends the first object of a timeline.
    pub(crate) fn note_begin(&mut self, who: Who, timeline: Timeline) {
        if !self.checks.forks.contains_key(&timeline) {
            let parent = self
                .known_parent(who)
                .filter(|_| !self.checks.owners.contains_key(&timeline));
            self.checks.forks.insert(timeline, parent);
        }
    }

    /// Returns the timeline in use, if a member has had the evidence that it has another history of the same founding.
    fn known_parent(&self, who: Who) -> Option<Timeline> {
        let (Latest::Timeline(parent), since) = self.checks.latest else {
            return None;
        };
        let cluster = &self.clusters[who.0];
        let process = cluster.members[who.1].process.as_ref()?;
        let (shared, buffer) = (self.shared(parent, who.0), process.state.buffer.lock());
        let listed = (process.started + process.state.health.lock().listed).min(self.now);
        let is_listed = |at: Duration| at + seconds(10) < listed;
        let has_evidence = self.store.objects.iter().any(|(item, stored)| {
            let is_other = matches!(item.kind, Kind::Segment(name)
                if name.last > shared && name.link != 0 && buffer.checksum(name.last).is_some());
            is_other && item.timeline == parent && is_listed(stored.at)
        });
        (has_evidence && shared > 0 && cluster.founding.is_some() && is_listed(since)).then_some(parent)
    }
}
