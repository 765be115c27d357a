//! Scenarios with replicas.

use super::Part;
use crate::call::switch_site;
use crate::oracle::Violation;
use crate::simulation::Simulation;
use crate::world::time::{MILLI, SECOND};
use model::pb::etcdserverpb as pb;
use node::Handle;

async fn write(node: Handle) -> node::Result<()> {
    let grant = pb::LeaseGrantRequest { ttl: 1, id: 0 };
    node.leases().grant(grant, &node.root()).await.map(drop)
}

impl Simulation {
    /// Adds the replicas of the run, and sends clients to each once it runs.
    pub(super) fn add_replicas(&mut self, leader: usize) -> Result<Vec<usize>, Violation> {
        // Changes need connections that have lasted five seconds.
        self.run_for(4 * SECOND)?;
        let mut replicas = Vec::new();
        for number in 0..self.config.replicas {
            let urls = vec![format!("http://replica{number}:2380")];
            let add = async |node: Handle| node.members().add(urls, true, &node.root()).await;
            let added = self.receive("member add", self.send(leader, add)?, SECOND / 2)?;
            let id = added.member.ok_or("member add has returned no member")?.id;
            let id = self.join(id, &added.members)?;
            self.run_for(5 * SECOND / 2)?;
            self.shared().endpoints.push(id);
            replicas.push(id);
        }
        for replica in &replicas {
            self.receive("a write at a replica", self.send(*replica, write)?, SECOND / 2)?;
        }
        Ok(replicas)
    }

    fn watches_at(&self, member: usize) -> Vec<u64> {
        let shared = self.shared();
        let numbers = shared.watches.keys().copied();
        numbers.filter(|it| shared.serving(*it) == Some(member)).collect()
    }

    pub(super) fn play_cut_off_replica(
        &mut self,
        leader: usize,
        is_both_ways: bool,
    ) -> Result<(), Violation> {
        let replica = *self.add_replicas(leader)?.last().ok_or("there is no replica")?;
        while self.watches_at(replica).is_empty() {
            if self.now > 80 * SECOND {
                return Err(format!("h{replica} serves no watch\n{}", self.states()));
            }
            // A watcher with frequent events never chooses another member by itself.
            self.shared().close_streams();
            self.run_for(SECOND)?;
        }
        self.expect_failures_at(replica);
        self.record(&format!("h{replica} is cut off"));
        for other in (0..self.hosts.len()).filter(|other| *other != replica) {
            self.net.cut(replica, other);
            if is_both_ways {
                self.net.cut(other, replica);
            }
        }
        let before = self.watches_at(replica);
        self.run_for(5 * SECOND)?;
        if let Some(watch) = self.watches_at(replica).iter().find(|it| before.contains(it)) {
            return Err(format!(
                "the watch {watch} at h{replica} has been silent for five seconds"
            ));
        }
        let node = self.node(replica)?;
        if is_both_ways && node.leader().is_some() {
            return Err(format!(
                "h{replica} names a leader that it has not heard for five seconds"
            ));
        }
        if node.members().replica_lag().is_none_or(|lag| lag.as_secs() < 4) {
            return Err(format!(
                "h{replica} reports the lag {:?}",
                node.members().replica_lag()
            ));
        }
        self.heal();
        self.run_for(3 * SECOND)?;
        match *node.lag_watch().borrow() {
            true => Err(format!("h{replica} keeps sending its clients away")),
            false => Ok(()),
        }
    }

    pub(super) fn play_stalled_replicas(&mut self, leader: usize, part: Part) -> Result<(), Violation> {
        let (replicas, term) = (self.add_replicas(leader)?, self.node(leader)?.term().0);
        self.shared().faulty_member = None;
        let until = self.now + super::FOR_EVER;
        for replica in replicas {
            self.change(replica, |host| match part {
                Part::Log => host.delays.stalled_until = until,
                Part::Store => host.delays.store_stalled_until = until,
            });
        }
        for _ in 0..20 {
            self.receive(
                "a write beside stalled replicas",
                self.send(leader, write)?,
                400 * MILLI,
            )?;
        }
        self.expect_leader(leader, term, 0)
    }

    /// Asks the leader for the next step of a switch. Returns whether none was left.
    fn switch_step(&mut self, voters: &[usize]) -> Result<bool, Violation> {
        let voters = voters.iter().map(|host| self.hosts[*host].member_id).collect();
        let step = async |node: Handle| switch_site(&node, voters, &node.root()).await;
        let response = self.send(self.current_leader()?.0, step)?;
        self.receive("a step of the switch", response, 3 * SECOND / 2)
    }

    pub(super) fn play_switch(&mut self, leader: usize) -> Result<(), Violation> {
        let (first, standby) = (Vec::from_iter(0..self.config.members), self.add_replicas(leader)?);
        self.shared().endpoints.retain(|id| *id != standby[0]);
        self.run_for(SECOND)?;
        self.stall(standby[0], Part::Log);
        self.receive("a write", self.send(leader, write)?, SECOND / 2)?;
        if self.switch_step(&standby).is_ok() {
            return Err("the switch has begun although a replica has stalled".to_owned());
        }
        self.heal();
        self.run_for(2 * SECOND)?;
        self.shared().endpoints.push(standby[0]);
        self.expect_failures_at(crate::config::NOBODY);
        for (voters, replicas) in [(&standby, &first), (&first, &standby)] {
            while !self.switch_step(voters)? {}
            if !voters.contains(&self.current_leader()?.0) {
                return Err(format!("the leader has not moved\n{}", self.states()));
            }
            for id in replicas {
                self.receive("a write at a demoted member", self.send(*id, write)?, SECOND / 2)?;
                if !self.node(*id)?.is_replica() {
                    return Err(format!("h{id} still votes"));
                }
            }
        }
        let kept = self.node(self.current_leader()?.0)?.raft().status().first_index;
        match kept > 1 {
            true => Ok(()),
            false => Err("a new member would get the demotions from the log".to_owned()),
        }
    }
}
