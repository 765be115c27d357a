//! Scenarios in which members compact by themselves.

use crate::oracle::{Check, Violation, text};
use crate::plot::Scenario;
use crate::simulation::Simulation;
use crate::world::time::{MILLI, Nanos, SECOND};
use model::pb::etcdserverpb as pb;
use model::{Rejection, Request};
use node::Handle;
use std::sync::atomic::Ordering;

const VALUE_BYTES: u64 = 2000;
/// Writes whose values alone fill the quota.
const FULL: u64 = Scenario::QUOTA / VALUE_BYTES;
const VOTERS: usize = 3;
const DAY_MILLIS: i64 = 24 * 3600 * 1000;

impl Simulation {
    /// Sends a put for each key at once, and returns their results.
    fn burst(&mut self, host: usize, keys: Vec<String>) -> Result<Vec<node::Result<()>>, Violation> {
        self.put_each(host, keys, None)
    }

    /// Like [`Simulation::burst`], with a pause between the puts.
    pub(super) fn put_each(
        &mut self,
        host: usize,
        keys: Vec<String>,
        pause: Option<Nanos>,
    ) -> Result<Vec<node::Result<()>>, Violation> {
        let mut responses = Vec::new();
        for (number, key) in keys.into_iter().enumerate() {
            // The oracle needs unique values.
            let mut value = format!("{} {number}", self.now).into_bytes();
            value.resize(VALUE_BYTES as usize, b'.');
            let put = Request::Put(pb::PutRequest {
                key: key.into(),
                value: value.into(),
                ..Default::default()
            });
            let propose = async |node: Handle| node.propose(put, &node.root()).await.map(drop);
            responses.push(self.send(host, propose)?);
            pause.map_or(Ok(()), |pause| self.run_for(pause))?;
        }
        let mut results = Vec::new();
        for mut response in responses {
            while response.is_empty() {
                self.run_for(20 * MILLI)?;
            }
            results.push(response.try_recv().map_err(text)?);
        }
        Ok(results)
    }

    /// Overwrites a few keys in two bursts. No write may fail.
    fn overwrite(&mut self, host: usize, count: u64) -> Check {
        for _ in 0..2 {
            let keys = (0..count / 2).map(|number| format!("hot{}", number % 4));
            for result in self.burst(host, keys.collect())? {
                result.map_err(|error| format!("history has stopped a write at h{host}: {error}"))?;
            }
        }
        self.run_for(2 * SECOND)
    }

    /// Checks that the history fills most of the quota, and no more.
    fn expect_full_history(&self) -> Check {
        match self.kept_revisions() {
            kept if (FULL * 2 / 3..FULL).contains(&kept) => Ok(()),
            kept => Err(format!("{kept} revisions are kept, and {FULL} fill the quota")),
        }
    }

    pub(super) fn play_full_store(&mut self, first: usize) -> Check {
        let replica = *self.add_replicas(first)?.last().ok_or("there is no replica")?;

        self.record("a replica, and the voters beside etcd, have quotas that are not the cluster's");
        self.outbox.has_etcd.store(true, Ordering::Relaxed);
        for host in (0..VOTERS).chain([replica]) {
            self.node(host)?
                .maintenance()
                .inherit_quota(Some(Scenario::QUOTA / 4));
        }
        self.overwrite(first, FULL / 2)?;
        if self.shared().checker.kv_model.compacted > 0 {
            return Err("the history is compacted, although the cluster has space".to_owned());
        }
        for host in (0..VOTERS).chain([replica]) {
            self.node(host)?
                .maintenance()
                .inherit_quota(Some(Scenario::QUOTA));
        }
        self.outbox.has_etcd.store(false, Ordering::Relaxed);

        for _ in 0..3 {
            let (host, count) = (self.rng.index(self.hosts.len()), self.rng.within(FULL, 3 * FULL));
            self.overwrite(host, count)?;
            self.expect_full_history()?;
            let (leader, power) = (self.current_leader()?.0, self.rng.percent(50));
            self.crash(leader, power);
            self.start_in(leader, 0);
            self.run_for(5 * SECOND)?;
        }

        self.record("only the followers have a quota");
        let leader = self.current_leader()?.0;
        self.node(leader)?.maintenance().inherit_quota(None);
        self.overwrite(leader, 2 * FULL)?;
        self.expect_full_history()?;
        self.node(leader)?
            .maintenance()
            .inherit_quota(Some(Scenario::QUOTA));

        self.record("one voter after the other has a small quota");
        for host in 0..VOTERS {
            self.expect_history_kept(&[host])?;
        }
        self.outrun_compaction(leader)?;
        self.fill_disk_with_history(leader)?;
        self.fill_with_live_keys(leader)
    }

    /// Gives these voters a quarter of the quota for a while. That must not cost any history.
    fn expect_history_kept(&mut self, hosts: &[usize]) -> Check {
        let before = self.shared().checker.kv_model.compacted;
        for quota in [Scenario::QUOTA / 4, Scenario::QUOTA] {
            for host in hosts {
                self.node(*host)?.maintenance().inherit_quota(Some(quota));
            }
            self.run_for(15 * SECOND)?;
        }
        match self.shared().checker.kv_model.compacted {
            after if after == before => Ok(()),
            after => Err(format!(
                "the quota of {hosts:?} has moved the compaction from {before} to {after}"
            )),
        }
    }

    fn outrun_compaction(&mut self, host: usize) -> Check {
        self.record("the writes are faster than the job that removes history");
        self.outbox.stalls_compaction.store(true, Ordering::Relaxed);
        for _ in 0..20 {
            self.overwrite(host, FULL / 4)?;
            let node = self.node(host)?;
            let size = node
                .maintenance()
                .status(&node.root())
                .map_err(text)?
                .db_size_in_use;
            if size as u64 > 3 * Scenario::QUOTA {
                return Err(format!("the store of h{host} has grown to {size} bytes"));
            }
        }
        self.outbox.stalls_compaction.store(false, Ordering::Relaxed);
        self.run_for(2 * SECOND)?;
        self.expect_full_history()
    }

    fn fill_disk_with_history(&mut self, leader: usize) -> Check {
        self.record("the disk of a follower has no more space");
        let set_full = |simulation: &mut Simulation, is_full| {
            simulation.change((leader + 1) % VOTERS, |host| {
                host.volume
                    .disk
                    .set_faults(|faults| faults.is_nearly_full = is_full)
            });
            simulation.run_for(15 * SECOND)
        };
        set_full(self, true)?;
        self.overwrite(leader, FULL)?;
        let kept = self.kept_revisions();
        if !(1..FULL / 2).contains(&kept) {
            return Err(format!("{kept} revisions are kept on a full disk"));
        }
        set_full(self, false)?;
        self.overwrite(leader, FULL)?;
        self.expect_full_history()
    }

    fn kept_revisions(&self) -> u64 {
        let model = &self.shared().checker.kv_model;
        (model.revision - model.compacted) as u64
    }

    fn fill_with_live_keys(&mut self, host: usize) -> Check {
        self.record("live keys fill the store, until they are deleted");
        let mut written = 0;
        while written <= FULL {
            if written == FULL / 2 {
                self.run_for(2 * SECOND)?;
                self.expect_history_kept(&[0, 1, 2])?;
            }
            match self.burst(host, vec![format!("live{written}")])?.remove(0) {
                Ok(()) => written += 1,
                Err(node::Error::Rejected(Rejection::NoSpace)) => break,
                Err(error) => return Err(text(error)),
            }
        }
        self.run_for(3 * SECOND)?;
        let has_alarm = self.node(host)?.alarms().no_space();
        if !has_alarm || !(FULL * 3 / 4..FULL).contains(&written) {
            return Err(format!("{written} live keys were accepted; alarm: {has_alarm}"));
        }
        let delete = Request::DeleteRange(pb::DeleteRangeRequest {
            key: "live".into(),
            range_end: "livf".into(),
            ..Default::default()
        });
        let propose = async |node: Handle| node.propose(delete, &node.root()).await;
        let undoable_until = self.now + 600 * SECOND;
        self.receive("the deletion", self.send(host, propose)?, 4 * SECOND)?;
        let deletion = self.shared().checker.kv_model.revision;
        self.overwrite(host, FULL / 2)?;
        self.run_for(undoable_until - self.now)?;
        if self.shared().checker.kv_model.compacted >= deletion {
            return Err("the deletion can't be undone for ten minutes".to_owned());
        }
        self.run_for(20 * SECOND)?;
        if self.shared().checker.kv_model.compacted < deletion {
            return Err("the deletion keeps the store above its quota".to_owned());
        }
        self.overwrite(host, FULL)?;
        self.expect_full_history()
    }

    pub(super) fn play_aging_history(&mut self) -> Check {
        // The time of each write, and the newest revision before it.
        let (began, mut writes) = (self.now, vec![(self.now, 0)]);
        let mut restart_at = self.now + Scenario::RETENTION / 2;
        while self.now < began + 6 * Scenario::RETENTION {
            if let Ok((leader, _)) = self.current_leader() {
                writes.push((self.now, self.shared().checker.kv_model.revision));
                self.burst(leader, vec!["hot".to_owned()])?;
            }
            self.run_for(250 * MILLI)?;
            let compacted = self.shared().checker.kv_model.compacted;
            let written = writes.iter().rfind(|(_, before)| *before < compacted);
            if written.is_some_and(|(at, _)| compacted > 1 && self.now - at < Scenario::RETENTION) {
                return Err(format!("revision {compacted} is compacted before its time"));
            }
            let host = self.rng.index(self.hosts.len());
            let jump = self.rng.below(20) as i64 * DAY_MILLIS;
            self.hosts[host].clock.jump(jump - 5 * DAY_MILLIS);
            if self.now >= restart_at {
                restart_at = self.now
                    + self
                        .rng
                        .within(Scenario::RETENTION / 2, Scenario::RETENTION * 3 / 4);
                for host in 0..self.hosts.len() {
                    let power = self.rng.percent(50);
                    self.crash(host, power);
                    self.start_in(host, 0);
                }
            }
        }
        let compacted = self.shared().checker.kv_model.compacted;
        let old = writes
            .iter()
            .rfind(|(at, _)| self.now - at > 4 * Scenario::RETENTION);
        match old {
            Some((_, revision)) if compacted >= *revision => Ok(()),
            _ => Err(format!("the history is compacted only up to {compacted}")),
        }
    }
}
