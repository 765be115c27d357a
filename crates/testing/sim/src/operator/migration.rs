//! Data directories that go back to etcd, and come from it. After each step and each crash:
//!
//! 1. If etcd starts, it has every write of the member. It does not start after Quorate, but does after a revert.
//! 2. Quorate starts with every entry that etcd has written.
//! 3. The operator's own files still exist.
//! 4. While Quorate serves, a backup job finds no `member/snap/db` to copy.

pub(super) mod etcd;

use self::etcd::{Etcd, Outcome, Refusal, State, write_database};
use super::steps::{HOSTS, Operator};
use crate::host::VOTERS;
use crate::host::crashes::CRASH;
use crate::oracle::Violation;
use crate::oracle::text;
use crate::world::time::SECOND;
use model::{ClusterId, LogIndex, MemberId, Term};
use node::Handle;
use snapshot::BboltReader;
use startup::data_dir::{DataDir, Options};
use state_machine::ConsistentIndex;
use state_machine::membership::{Cluster, Member};
use std::fs;
use std::sync::Arc;
use storage::ColumnFamily;
use storage::memory::MemoryBackend;

impl Operator<'_> {
    /// Makes the running cluster one that etcd has founded, and migrates it.
    pub(super) fn come_from_etcd(&mut self) -> Result<(), Violation> {
        self.sim.record("the cluster turns out to be etcd's");
        self.sim.count("migrations of a cluster");
        self.run_for(SECOND)?;
        let ids = |run: &Operator| {
            Some(Vec::from_iter(
                run.sim.hosts[0].node()?.cluster().members().map(|it| it.id),
            ))
        };
        for host in 0..VOTERS {
            self.sim.hosts[host].crashes.plan(None);
            self.expect("the start of a member", 15 * SECOND, |run| {
                run.sim.hosts[host]
                    .serving()
                    .is_some_and(|node| node.cluster().version().is_some())
            })?;
        }
        let (before, minor) = (ids(self), self.sim.rng.within(5, 7));
        for host in 0..VOTERS {
            if !self.revert(host)? {
                return Err(format!("h{host} cannot go back to etcd"));
            }
            self.age(host, minor).map_err(text)?;
        }
        // Members that still run etcd are played by nodes without a supervisor.
        for round in 0..=2 * VOTERS {
            for host in (0..VOTERS).filter(|host| round == 0 || round % VOTERS == *host) {
                self.sim.hosts[host].flags.is_earlier = round <= VOTERS && self.sim.rng.percent(50);
                self.plan_crash(host);
                self.restart(host)?;
            }
            self.expect("a step of the migration", 15 * SECOND, |run| {
                (0..VOTERS).all(|it| run.sim.hosts[it].serving().is_some())
            })?;
        }
        self.expect("the agreement on a founding ID", 15 * SECOND, |run| {
            let founding = |host: usize| run.sim.hosts[host].serving()?.founding();
            founding(0).is_some() && (1..VOTERS).all(|it| founding(it) == founding(0))
        })?;
        match ids(self) == before {
            true => Ok(()),
            false => Err("the migration has changed the members".to_owned()),
        }
    }

    /// Removes the traces of Quorate from a reverted directory, and adds the errors that etcd 3.`minor` leaves in its
    /// database: a member that was removed, and promotions that were not recorded.
    fn age(&mut self, host: usize, minor: u64) -> Outcome {
        let member = self.sim.hosts[host].volume.dir.join("member");
        ["founding", "history"]
            .iter()
            .try_for_each(|name| fs::remove_file(member.join(name)))?;
        let (path, backend) = (member.join("snap/db"), Arc::new(MemoryBackend::new()));
        let database = BboltReader::open(&path)?;
        let (applied, mut rows) = (database.applied()?, database.member_rows()?);
        let (index, term, configuration) = (applied.0, applied.1, Default::default());
        ConsistentIndex {
            index,
            term,
            configuration,
        }
        .store(&mut rows, false);
        rows.put(ColumnFamily::Meta, "cluster/version", format!("3.{minor}.0"));
        database.restore(backend.clone(), 0, rows)?;
        let load = || mvcc::Store::open(backend.clone(), mvcc::Options::default());
        let cluster = state_machine::load_cluster(load()?.0.view().snapshot().as_ref(), ClusterId(0))?;
        let mut members: Vec<Member> = cluster.members().cloned().collect();
        members[0].is_learner = minor < 7;
        members.extend((minor < 6).then(|| Member {
            id: MemberId(9000),
            peer_urls: vec!["http://removed:2380".to_owned()],
            ..members[1].clone()
        }));
        let mut batch = storage::Batch::new();
        for row in Cluster::from_members(ClusterId(0), members).rows() {
            batch.put(ColumnFamily::Members, row.key, row.value.unwrap_or_default());
        }
        storage::Backend::write(&*backend, batch)?;
        let (view, cluster) = (&load()?.0.view(), &cluster);
        write_database(
            &State {
                view,
                cluster,
                applied,
            },
            &path,
        )
    }

    /// A member goes back to etcd, which runs for a while, and is migrated again.
    pub(super) fn go_back_and_forth(&mut self, host: usize) -> Result<(), Violation> {
        if self.sim.hosts[host].serving().is_none() || self.sim.hosts[host].volume.is_damaged() {
            return Ok(());
        }

        if !self.revert(host)? && self.sim.rng.percent(30) {
            self.revert(host)?;
        }
        for _ in 0..self.sim.rng.within(1, 2) {
            self.run_for(SECOND)?;
            self.try_etcd(host)?;
        }
        self.start(host);
        Ok(())
    }

    /// A version without the placeholder has imported the directory, and etcd's service is still enabled.
    pub(super) fn start_etcd_after_earlier_version(&mut self, host: usize) -> Result<(), Violation> {
        self.go_back_and_forth(host)?;
        self.run_for(2 * SECOND)?;
        let snap = self.sim.hosts[host].volume.dir.join("member/snap");
        if self.sim.hosts[host].serving().is_some() && !self.sim.hosts[host].volume.is_damaged() {
            self.stop(host);
            if fs::rename(snap.join("db.imported"), snap.join("db")).is_ok() {
                fs::remove_dir_all(snap.join(".touch")).map_err(text)?;
                self.sim.hosts[host].volume.lacks_placeholder = true;
                self.run_for(SECOND)?;
                self.try_etcd(host)?;
            }
        }
        self.start(host);
        Ok(())
    }

    /// Stops a member, and does the work of `quorateutl revert`. Returns whether that has succeeded.
    fn revert(&mut self, number: usize) -> Result<bool, Violation> {
        if self.sim.hosts[number].member.is_some() {
            self.sim.hosts[number]
                .volume
                .current_store()?
                .flush()
                .map_err(text)?;
        }
        self.stop(number);
        self.sim.record(&format!("h{number} goes back to etcd"));
        let host = &self.sim.hosts[number];
        host.crashes.follow(&host.volume.root).map_err(text)?;
        let options = Options {
            data_dir: &host.volume.dir,
            wal_dir: Some(&host.volume.wal),
            open_store: host.volume.opener(),
            disk: host.crashes.disk(),
        };
        let result = DataDir::open(options).and_then(DataDir::revert).map_err(text);
        // The power can also fail after the last operation.
        let _ = host.crashes.step(None);
        if host.crashes.has_struck() {
            self.sim.after_crash(number)?;
        }
        match result {
            Ok(_) => match Etcd::start(&self.sim.hosts[number].volume) {
                Ok(_) => self.sim.count("reverts"),
                Err(refusal) => return Err(format!("etcd does not start on h{number}: {refusal:?}")),
            },
            Err(error) if error.contains(CRASH) || error.contains("start quorate") => return Ok(false),
            Err(error) => return Err(format!("h{number} cannot go back to etcd: {error}")),
        }
        Ok(true)
    }

    /// Starts etcd on a stopped host. If it accepts the directory, it follows the leader until it is killed.
    pub(super) fn try_etcd(&mut self, host: usize) -> Result<(), Violation> {
        let volume = &self.sim.hosts[host].volume;
        volume.check_operators_files()?;
        // etcd would create an empty database.
        let has_obstacle = ["db", ".touch"]
            .iter()
            .any(|name| volume.dir.join("member/snap").join(name).exists());
        if !has_obstacle && volume.dir.join("member/store").exists() {
            return Err(format!(
                "nothing keeps etcd from starting beside the store of h{host}"
            ));
        }
        let etcd = match Etcd::start(volume) {
            Ok(etcd) => etcd,
            Err(Refusal::NotWritable | Refusal::InvalidDatabase) => return Ok(()),
            Err(Refusal::NoLog) if !volume.dir.join("member/store").exists() => return Ok(()),
            Err(_) if volume.lacks_placeholder => return Ok(()),
            Err(refusal) => return Err(format!("the directory of h{host} has no owner: {refusal:?}")),
        };
        // An old copy lets a leader replace committed entries, so the leader's log need not continue this one.
        if volume.is_split {
            return Ok(());
        }
        if let Some(lost) = volume.writes.difference(&etcd.writes).next() {
            return Err(format!("etcd starts on h{host} without the write {lost}"));
        }
        let leads = |other: &usize| {
            self.sim.hosts[*other].node().is_some_and(|node| {
                (node.is_leader() && node.term().0 >= etcd.state.term && node.applied().0 > etcd.state.commit)
                    && volume.founding.is_some()
                    && node.founding() == volume.founding
                    && node.cluster().member(MemberId(etcd.member)).is_some()
            })
        };
        match (0..HOSTS).filter(|it| self.sim.reaches(host, *it)).find(leads) {
            Some(leader) => self.follow(etcd, host, leader).map_err(text),
            None => Ok(()),
        }
    }

    fn follow(&mut self, mut etcd: Etcd, host: usize, leader: usize) -> Outcome {
        let node: Handle = self.sim.hosts[leader].node().ok_or("no leader")?.clone();
        let Ok(log) = self.sim.hosts[leader].volume.log() else {
            return Ok(());
        };
        let (index, term) = (node.applied().0, node.term().0);
        let committed = &log.entries[..log.entries.partition_point(|entry| entry.index <= index)];
        let state = State {
            view: &node.view(),
            cluster: &node.cluster(),
            applied: (
                LogIndex(index),
                Term(committed.last().map_or(log.marker.term, |it| it.term)),
            ),
        };
        let ending = match (log.marker.index <= etcd.state.commit, etcd.last_index() < index) {
            (true, is_behind) => self.sim.rng.below(5 + u64::from(is_behind)),
            (false, true) => 5,
            (false, false) => return Ok(()),
        };
        self.sim.record(&format!(
            "etcd runs on h{host} up to {index}, and ends in way {ending}"
        ));
        self.sim.count("runs of etcd");
        self.sim.hosts[host].crashes.settle();
        if ending < 5 {
            etcd.append(committed)?;
            etcd.commit(term, index)?;
        }
        match ending {
            // The last writes are only in the log.
            0 | 1 => {}
            2 => etcd.save_database(&state)?,
            3 => {
                etcd.save_database(&state)?;
                etcd.save_snapshot(&state)?;
            }
            // Killed after it has recorded a snapshot of the leader, but before it has accepted it.
            4 => etcd.save_snapshot(&State {
                applied: (LogIndex(index + 1_000_000), Term(term)),
                ..state
            })?,
            // Killed after it has accepted a snapshot, but before it has installed the database.
            _ => {
                etcd.receive_database(&state)?;
                etcd.save_snapshot(&state)?;
                etcd.commit(term, index)?;
            }
        }
        self.sim.hosts[host].volume.etcd_log_end = Some(etcd.last_index());
        Ok(())
    }

    /// Checks a directory on which a node is about to start.
    pub(super) fn check_take_over(&mut self, host: usize) -> Result<(), Violation> {
        let volume = &mut self.sim.hosts[host].volume;
        volume.lacks_placeholder = false;
        volume.check_operators_files()?;
        if !matches!(
            Etcd::start(volume),
            Err(Refusal::NotWritable | Refusal::InvalidDatabase)
        ) {
            return Err(format!("etcd can open the database of h{host} after Quorate"));
        }
        match volume.etcd_log_end.take() {
            Some(end) if crate::host::volume::end_of(&volume.log()?).1 < end => {
                Err(format!("h{host} has lost entries that etcd has written"))
            }
            _ => Ok(()),
        }
    }
}
