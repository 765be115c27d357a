//! Scenarios with distant members, in which followers commit and read ahead of the leader.

use super::Part;
use crate::oracle::Violation;
use crate::simulation::Simulation;
use crate::world::time::{MILLI, Nanos, SECOND};
use model::pb::etcdserverpb as pb;
use model::{LeaseId, Request};
use node::Handle;
use tokio::sync::oneshot::Receiver;

type Pending = Receiver<node::Result<()>>;

async fn write(node: Handle) -> node::Result<()> {
    let grant = pb::LeaseGrantRequest { ttl: 1, id: 0 };
    node.leases().grant(grant, &node.root()).await.map(drop)
}

async fn add_role(node: Handle) -> node::Result<()> {
    let name = format!("role{}", node.applied().0);
    let request = Request::AuthRoleAdd(pb::AuthRoleAddRequest { name });
    node.propose(request, &node.root()).await.map(drop)
}

async fn read(node: Handle) -> node::Result<()> {
    node.read_barrier().await
}

impl Simulation {
    fn others(&self, except: &[usize]) -> Vec<usize> {
        (0..self.config.members)
            .filter(|id| !except.contains(id))
            .collect()
    }

    /// Returns the median duration of requests that are sent one after the other.
    fn median(&mut self, send: impl Fn(&Self) -> Result<Pending, Violation>) -> Result<Nanos, Violation> {
        let mut durations = Vec::new();
        for _ in 0..21 {
            let (sent, mut pending) = (self.now, send(self)?);
            while !matches!(pending.try_recv(), Ok(Ok(()))) && self.now - sent < SECOND {
                self.run_for(MILLI)?;
            }
            durations.push(self.now - sent);
        }
        durations.sort_unstable();
        Ok(durations[durations.len() / 2])
    }

    pub(super) fn play_one_round_trip(&mut self, leader: usize, follower: usize) -> Result<(), Violation> {
        let round_trip = 2 * self.config.peer_delay;
        if self.median(|it| it.send(follower, add_role))? < 2 * round_trip {
            return Err("a follower acknowledges a new role before the leader has it".to_owned());
        }
        self.median(|it| it.send(follower, write))?;
        let acknowledged = self.node(follower)?.applied();
        let waited = self.send(leader, async |node| {
            node.wait_for_early_commits().await;
            Ok(node.applied())
        })?;
        if self.config.members == 3
            && self.receive("the wait for early commits", waited, SECOND)? < acknowledged
        {
            return Err("the leader does not wait for what a follower has acknowledged".to_owned());
        }
        let with_partner = if self.config.members == 3 { 1 } else { 2 };
        for (is_enabled, expected) in [(true, (1, with_partner)), (false, (2, 2))] {
            self.node(leader)?.raft().set_one_round_trip(is_enabled);
            let reads = self.median(|it| it.send(follower, read))?;
            let writes = self.median(|it| it.send(follower, write))?;
            if (reads / round_trip, writes / round_trip) != expected {
                return Err(format!(
                    "reads take {reads} ns and writes {writes} ns, instead of {expected:?} round trips"
                ));
            }
        }
        Ok(())
    }

    /// The followers' acknowledgements are lost, so that only they commit a revocation.
    pub(super) fn play_early_revocation(&mut self, leader: usize, follower: usize) -> Result<(), Violation> {
        let grant = pb::LeaseGrantRequest { ttl: 60, id: 2 };
        let granted = self.send(leader, async move |node| {
            node.leases().grant(grant, &node.root()).await
        })?;
        self.receive("the grant", granted, 500 * MILLI)?;
        let renew = async |node: Handle| node.leases().renew_one(LeaseId(2), &node.root()).await;
        // The leader then renews for a while without asking the others.
        let renewed = self.send(leader, renew)?;
        self.run_for(3 * self.config.peer_delay)?;
        drop(renewed);
        let mut revoked = self.send(follower, async |node| {
            node.leases().revoke(LeaseId(2), &node.root()).await
        })?;
        self.others(&[leader])
            .into_iter()
            .for_each(|id| self.cut_after_sending(id, leader));
        self.run_for(4 * self.config.peer_delay)?;
        let has_ended = matches!(revoked.try_recv(), Ok(Ok(_)));
        let mut renewed = self.send(leader, renew)?;
        self.run_for(5 * SECOND)?;
        match renewed.try_recv() {
            Ok(Ok(ttl)) if has_ended && ttl > 0 => Err("a revoked lease was renewed".to_owned()),
            _ => Ok(()),
        }
    }

    /// Cuts one direction once the sender's pending requests are on their way.
    fn cut_after_sending(&mut self, from: usize, to: usize) {
        self.turn(from);
        self.net.cut(from, to);
    }

    /// Slow followers apply what is committed without waiting for their disks. They must not take a grant for that.
    pub(super) fn play_grants_to_stalled_followers(
        &mut self,
        leader: usize,
        older: usize,
    ) -> Result<(), Violation> {
        let followers = self.others(&[leader]);
        self.node(older)?.raft().set_one_round_trip(false);
        for id in &followers {
            self.change(*id, |host| host.slow_down(Part::Log, 12 * MILLI));
        }
        self.median(|it| it.send(leader, write))?;
        let until = self.now + SECOND / 2;
        for id in &followers {
            self.change(*id, |host| host.delays.stalled_until = until);
        }
        let mut pending = vec![self.send(leader, write)?];
        self.run_for(2 * self.config.peer_delay)?;
        for id in followers {
            pending.push(self.send(id, read)?);
        }
        (pending.into_iter()).try_for_each(|it| self.receive("a request after the stall", it, 2 * SECOND))
    }

    /// The others elect a successor at once. A follower stays with the old leader, and reaches all but the successor.
    pub(super) fn play_deposed_leader(&mut self, leader: usize, follower: usize) -> Result<(), Violation> {
        let first = self.send(leader, read)?;
        self.receive("a read", first, 200 * MILLI)?;
        let majority = self.others(&[leader, follower]);
        self.separate(&[leader, follower], &majority);
        self.run_for(2 * self.config.peer_delay)?;
        for id in &majority {
            self.node(*id)?.raft().report_down(self.hosts[leader].member_id);
        }
        self.run_for(300 * MILLI)?;
        let (successor, _) = self.current_leader()?;
        if successor == leader {
            return Ok(());
        }
        let written = self.send(successor, write)?;
        self.receive("a write of the majority", written, 200 * MILLI)?;
        self.net.heal(self.now);
        self.separate(&[leader], &majority);
        self.separate(&[follower], &[successor]);
        let mut reads = [self.send(leader, read)?, self.send(follower, read)?];
        self.run_for(200 * MILLI)?;
        match reads.iter_mut().any(|read| matches!(read.try_recv(), Ok(Ok(())))) {
            true => Err(format!(
                "h{leader} confirms a read after h{successor} has committed a write"
            )),
            false => Ok(()),
        }
    }

    fn separate(&mut self, some: &[usize], others: &[usize]) {
        for (one, other) in some
            .iter()
            .flat_map(|one| others.iter().map(move |other| (*one, *other)))
        {
            self.net.cut(one, other);
            self.net.cut(other, one);
        }
    }
}
