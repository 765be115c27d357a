//! Scenarios in which certain requests must succeed in time.

use super::Part;
use crate::oracle::Violation;
use crate::simulation::Simulation;
use crate::world::time::{MILLI, Nanos, SECOND};
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use node::Handle;
use tokio::sync::oneshot::{self, Receiver};

impl Simulation {
    pub(super) fn send<T: Send + 'static, F>(
        &self,
        id: usize,
        request: impl FnOnce(Handle) -> F,
    ) -> Result<Receiver<node::Result<T>>, Violation>
    where
        F: Future<Output = node::Result<T>> + Send + 'static,
    {
        let (request, (sender, response)) = (request(self.node(id)?), oneshot::channel());
        let process = self.hosts[id].process().ok_or("no process")?;
        process.run_now(async move { drop(sender.send(request.await)) });
        Ok(response)
    }

    pub(super) fn receive<T>(
        &mut self,
        what: &str,
        mut response: Receiver<node::Result<T>>,
        limit: Nanos,
    ) -> Result<T, Violation> {
        self.run_for(limit)?;
        match response.try_recv() {
            Ok(result) => result.map_err(|error| format!("{what} has failed: {error}")),
            Err(_) => Err(format!("{what} takes more than {} ms", limit / MILLI)),
        }
    }

    /// The first commit of the successor takes long enough for reads to arrive before it.
    pub(super) fn play_reads_after_transfer(
        &mut self,
        leader: usize,
        successor: usize,
    ) -> Result<(), Violation> {
        for id in 0..self.config.members {
            self.change(id, |host| host.slow_down(Part::Log, 20 * MILLI));
        }
        self.node(leader)?
            .raft()
            .transfer_leader(self.hosts[successor].member_id, Box::new(drop));
        let (reader, mut reads) = ((successor + 1) % self.config.members, Vec::new());
        for _ in 0..60 {
            reads.push((
                self.now,
                self.send(reader, async |node| node.read_barrier().await)?,
            ));
            self.run_for(10 * MILLI)?;
            reads.retain_mut(|(_, read)| !matches!(read.try_recv(), Ok(Ok(()))));
            if reads.iter().any(|(sent, _)| self.now - sent > 400 * MILLI) {
                return Err(format!("a read at h{reader} waits for its retry"));
            }
        }
        self.expect_leader(successor, self.node(reader)?.term().0, SECOND)
    }

    pub(super) fn play_renewals(&mut self, leader: usize, follower: usize) -> Result<(), Violation> {
        let grant = pb::LeaseGrantRequest { ttl: 2, id: 2 };
        let granted = self.send(leader, async move |node| {
            node.leases().grant(grant, &node.root()).await
        })?;
        self.receive("the grant", granted, 500 * MILLI)?;
        self.shared().faulty_member = None;
        let until = self.now + 4 * SECOND;
        for id in 0..self.config.members {
            self.change(id, |host| host.delays.store_stalled_until = until);
        }
        for id in [leader, follower].repeat(5) {
            let renewed = self.send(id, async |node| {
                node.leases().renew_one(LeaseId(2), &node.root()).await
            })?;
            if self.receive("a renewal", renewed, 500 * MILLI)? == 0 {
                return Err("a lease has ended although it was renewed".to_owned());
            }
        }
        // The oracle does not know these renewals, but the first grant allows the end.
        let revoked = self.send(leader, async |node| {
            node.leases().revoke(LeaseId(2), &node.root()).await
        })?;
        self.receive("the revocation", revoked, SECOND).map(drop)
    }

    pub(super) fn play_leader_removal(&mut self, leader: usize, follower: usize) -> Result<(), Violation> {
        // A change waits for connections that have lasted five seconds.
        self.run_for(4 * SECOND)?;
        self.expect_failures_at(leader);
        let id = self.node(leader)?.member_id();
        let removed = self.send(follower, async move |node| {
            node.members().remove(id, &node.root()).await
        })?;
        self.receive("the removal of the leader", removed, 3 * SECOND)
            .map(drop)
    }
}
