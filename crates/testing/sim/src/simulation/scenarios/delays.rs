//! Scenarios with logs that hang, and with slow or narrow links.

use super::Part;
use crate::oracle::Violation;
use crate::simulation::Simulation;
use crate::world::time::{MILLI, Nanos, SECOND};
use model::pb::etcdserverpb as pb;
use model::{LeaseId, Request};
use node::Handle;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const LEASE: LeaseId = LeaseId(2);

/// Writes a value that is unique for `number`, as the oracle demands.
async fn put(node: Handle, number: u64, len: usize) -> node::Result<()> {
    let mut value = format!("delayed {number}").into_bytes();
    value.resize(len, b' ');
    let request = pb::PutRequest {
        key: format!("delays/{}", number % 7).into(),
        value: value.into(),
        ..Default::default()
    };
    node.propose(Request::Put(request), &node.root()).await.map(drop)
}

impl Simulation {
    /// Sends a request, and runs until it has succeeded.
    fn within<T: Send + 'static, F>(
        &mut self,
        limit: Nanos,
        what: &str,
        id: usize,
        request: impl FnOnce(Handle) -> F,
    ) -> Result<T, Violation>
    where
        F: Future<Output = node::Result<T>> + Send + 'static,
    {
        let (deadline, mut response) = (self.now + limit, self.send(id, request)?);
        self.wake(id, self.now);
        while self.now < deadline {
            self.run_for(MILLI)?;
            if let Ok(result) = response.try_recv() {
                return result.map_err(|error| format!("{what} at h{id} has failed: {error}"));
            }
        }
        Err(format!(
            "{what} at h{id} takes more than {} ms\n{}",
            limit / MILLI,
            self.states()
        ))
    }

    fn grant_lease(&mut self, id: usize, ttl: i64) -> Result<(), Violation> {
        let grant = pb::LeaseGrantRequest { ttl, id: LEASE.0 };
        self.within(3 * SECOND, "the grant", id, async move |node| {
            node.leases().grant(grant, &node.root()).await.map(drop)
        })
    }

    fn renew_within(&mut self, limit: Nanos, id: usize) -> Result<(), Violation> {
        let renew = async |node: Handle| node.leases().renew_one(LEASE, &node.root()).await;
        match self.within(limit, "a renewal", id, renew)? {
            0 => Err("a lease has ended although it was renewed".to_owned()),
            _ => Ok(()),
        }
    }

    fn read_within(&mut self, limit: Nanos, id: usize) -> Result<(), Violation> {
        self.within(limit, "a read", id, async |node| node.read_barrier().await)
    }

    pub(super) fn play_hanging_log(&mut self, id: usize) -> Result<(), Violation> {
        // Like TCP, the network keeps the order of messages.
        self.net.noisy = false;
        self.stall(id, Part::Log);
        self.expect_failures_at(crate::config::NOBODY);
        self.within(SECOND, "the first write", id, |node| put(node, 0, 20))?;
        self.run_for(2 * SECOND)?;
        let snapshots = self.totals["snapshots"];
        // More appends than raft sends without an acknowledgement.
        const WRITES: u64 = 700;
        let mut slow = 0;
        for number in 1..=WRITES {
            let began = self.now;
            if number == 600 {
                self.net.reset(id, began + 200 * MILLI);
            }
            self.within(SECOND, "a write", id, |node| put(node, number, 20))?;
            self.read_within(SECOND, id)?;
            slow += u64::from(self.now - began > 100 * MILLI);
        }
        // The healthy disks have rare slow syncs too, so one of a hundred requests may be slow.
        if slow > 2 * WRITES / 100 {
            return Err(format!(
                "{slow} writes with their reads at h{id} take more than 100 ms"
            ));
        }
        self.expect_lagging(None)?;
        if self.totals["snapshots"] > snapshots {
            return Err(format!("h{id} got a snapshot of entries that it has"));
        }
        self.expect_failures_at(id);
        if self.rng.percent(50) {
            self.crash(id, true);
            self.restart(id);
        }
        Ok(())
    }

    pub(super) fn play_hanging_logs(
        &mut self,
        leader: usize,
        follower: usize,
        working: Option<usize>,
    ) -> Result<(), Violation> {
        let term = self.current_leader()?.1;
        self.grant_lease(leader, 3)?;
        self.run_for(200 * MILLI)?;
        for id in (0..self.config.members).filter(|id| Some(*id) != working) {
            self.stall(id, Part::Log);
        }
        self.shared().faulty_member = None;
        let mut write = self.send(follower, |node| put(node, 0, 20))?;
        for id in [leader, follower].repeat(15) {
            self.expect_leader(leader, term, SECOND)?;
            self.renew_within(100 * MILLI, id)?;
            if working != Some(leader) {
                self.read_within(100 * MILLI, id)?;
            }
        }
        match write.try_recv() {
            Ok(Ok(())) => Err("a write was acknowledged without a quorum of disks".to_owned()),
            _ => self.expect_lagging(None),
        }
    }

    pub(super) fn play_slow_links(&mut self, leader: usize, follower: usize) -> Result<(), Violation> {
        let (term, near) = (self.current_leader()?.1, self.config.peer_delay);
        self.net.noisy = false;
        self.config.peer_delay = self.rng.within(310 * MILLI, 500 * MILLI);
        // Two round trips, after the wait for a free round.
        let limit = 8 * self.config.peer_delay;
        self.grant_lease(leader, 8)?;
        for id in [leader, follower].repeat(3) {
            self.read_within(limit, id)?;
            self.renew_within(limit, id)?;
        }
        self.expect_leader(leader, term, 8 * SECOND + limit)?;
        self.config.peer_delay = near;
        match self.node(leader)?.lessor().lock().contains(LEASE) {
            true => Err("a lease does not expire".to_owned()),
            false => Ok(()),
        }
    }

    /// One second of data is always on its way.
    pub(super) fn play_narrow_links(&mut self, leader: usize, follower: usize) -> Result<(), Violation> {
        const WRITERS: u64 = 10;
        const ROUNDS: u64 = 6;
        const VALUE_BYTES: usize = 20_000;
        let (term, writer) = (self.current_leader()?.1, *self.rng.pick(&[leader, follower]));
        self.grant_lease(leader, 4)?;
        self.net.noisy = false;
        self.net.bytes_per_second = Some(WRITERS * VALUE_BYTES as u64);
        let (began, written) = (self.now, Arc::new(AtomicU64::new(0)));
        for first in 0..WRITERS {
            let written = written.clone();
            drop(self.send(writer, async move |node| {
                for round in 0..ROUNDS {
                    put(node.clone(), round * WRITERS + first, VALUE_BYTES).await?;
                    written.fetch_add(1, Ordering::Relaxed);
                }
                Ok(())
            })?);
            self.run_for(20 * MILLI)?;
        }
        // The first writes were granted before the queue showed.
        self.run_for(SECOND)?;
        let limit = 4 * self.config.peer_delay + 100 * MILLI;
        while written.load(Ordering::Relaxed) < WRITERS * ROUNDS {
            if self.now - began > (ROUNDS + 1) * SECOND {
                return Err(format!(
                    "only {written:?} writes at h{writer} have passed the link"
                ));
            }
            for id in [leader, follower] {
                self.read_within(limit, id)?;
                self.renew_within(limit, id)?;
            }
        }
        self.expect_leader(leader, term, 0)
    }

    pub(super) fn play_leader_after_follower(
        &mut self,
        leader: usize,
        follower: usize,
    ) -> Result<(), Violation> {
        for number in 0..10 {
            self.within(SECOND, "a write", follower, |node| put(node, number, 20))?;
            let acknowledged = self.node(follower)?.header().revision;
            let compare = async |node: Handle| node.keys().txn(pb::TxnRequest::default(), &node.root()).await;
            let header = self.within(SECOND, "a comparison", leader, compare)?.header;
            if header.is_none_or(|header| header.revision < acknowledged) {
                return Err(format!(
                    "the leader compares at {header:?}, before revision {acknowledged}"
                ));
            }
        }
        // The acknowledgements are lost, so only the followers commit the next write.
        self.net.noisy = false;
        let write = self.send(follower, |node| put(node, 10, 20))?;
        self.wake(follower, self.now);
        self.run_for(self.config.peer_delay)?;
        (0..self.config.members).for_each(|id| self.net.cut(id, leader));
        self.receive("the last write", write, 100 * MILLI)?;
        let snapshot =
            async |node: Handle| Ok(node.maintenance().snapshot_with_warning(&node.root()).await?.1);
        let warning = self.within(2 * SECOND, "a snapshot", leader, snapshot)?;
        warning
            .map(drop)
            .ok_or_else(|| "a snapshot silently lacks an acknowledged write".to_owned())
    }
}
