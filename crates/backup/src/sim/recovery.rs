//! The rules for the time after the faults: the backup heals, old objects go, and an orderly stop loses nothing.

use super::checks::ensure;
use super::operator::Latest;
use super::store::{Content, time_ms};
use super::world::{Checked, World, seconds};
use crate::format::item::Kind;
use crate::{Target, Timeline};
use std::time::Duration;

impl World {
    /// Restores the timeline in use, which must have all entries of a cluster up to `index`.
    fn check_restore(&self, cluster: usize, target: Target, index: u64) -> Checked<Timeline> {
        let Latest::Timeline(timeline) = self.latest() else {
            return Err(format!("rule 4: the result of a restore is {:?}", self.latest()));
        };
        let catalog = self.store.catalog(timeline);
        let reached = self.store.restore(&catalog, target);
        let is_complete =
            reached.is_some_and(|(reached, _)| (index..=self.shared(timeline, cluster)).contains(&reached));
        ensure!(
            is_complete,
            "rule 4: {target:?} of {timeline} restores {reached:?}, not {index}"
        );
        let objects = &catalog.timelines[&timeline];
        let base = objects
            .base(Target::Latest)
            .ok_or("rule 4: there is no base snapshot")?;
        let segments = objects.chain(base.index).0.into_iter().map(Kind::Segment);
        for kind in segments.chain([Kind::Snapshot(base)]) {
            let is_readable = self.store.objects[&kind.of(timeline)].is_readable(self.clusters[cluster].key);
            ensure!(is_readable, "rule 4: the members lack the key of {kind:?}");
        }
        Ok(timeline)
    }

    /// Checks that the backup heals without faults, that old objects go, and that an orderly stop loses nothing.
    pub(crate) fn check_recovery(&mut self) -> Checked {
        let options = self.clusters[0].options.clone();
        let expires = options.snapshot_interval < options.retention;
        if self.clusters.len() > 1 {
            self.run(seconds(200))?;
            self.end_contest()?;
        }
        self.run(seconds(if expires { 680 } else { 360 }))?;
        // The pause after refused deletions can have grown as long as the faults have lasted.
        if !expires && self.checks.was_locked {
            self.run(seconds(700))?;
        }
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
        for (at, cluster) in self
            .clusters
            .iter()
            .enumerate()
            .filter(|(_, cluster)| self.now < cluster.end)
        {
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
    fn check_rest(&self, at: usize, restored: Timeline) -> Checked {
        let (options, objects) = (&self.clusters[at].options, &self.store.objects);
        let can_expire = options.snapshot_interval < options.retention && !self.checks.has_wrong_clock;
        // An idle cluster can upload to one timeline while a restore takes another with the same state. Without a founding
        // ID, it may only delete in the first.
        let snapshots = objects.iter().filter(|(item, _)| {
            matches!(item.kind, Kind::Snapshot(_)) && self.checks.owners[&item.timeline] == at
        });
        let current = match snapshots.max_by_key(|(_, stored)| stored.at) {
            Some((newest, _)) if can_expire && self.clusters[at].founding.is_none() => newest.timeline,
            _ => restored,
        };
        let oldest = self
            .now
            .saturating_sub(options.retention + options.snapshot_interval * 2 + seconds(120));
        let last_claim = objects
            .keys()
            .rfind(|item| item.timeline == current && matches!(item.kind, Kind::Claim(_)));
        let members = objects
            .keys()
            .rfind(|item| item.timeline == current && matches!(item.kind, Kind::Members(_)));
        ensure!(members.is_some(), "{current} lacks the members");
        for (item, stored) in objects
            .iter()
            .filter(|(item, _)| self.checks.owners[&item.timeline] == at)
        {
            let founding = self.clusters[at]
                .founding
                .map(|id| Kind::Founding(id).of(item.timeline));
            let is_provable = item.timeline == current
                || (item.timeline < current && founding.is_some_and(|item| objects.contains_key(&item)));
            let must_go = match item.kind {
                Kind::Snapshot(_) => can_expire && is_provable,
                Kind::Request(_) => item.timeline == current,
                // An idle cluster can be without an uploader until its next base snapshot.
                Kind::PartialSnapshot(..) | Kind::Members(_) if self.write_percent == 0 && !can_expire => {
                    false
                }
                Kind::PartialSnapshot(_, 1) => item.timeline == current,
                Kind::Members(_) => {
                    item.timeline == current
                        && members.is_some_and(|newest| {
                            item != newest && objects[newest].at + seconds(120) < self.now
                        })
                }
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
