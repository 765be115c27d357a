//! Scenarios in which a result must be true: that of a write to a full store, the time of a lease, and a new voter.

use super::Part;
use crate::oracle::{Check, Violation, text};
use crate::simulation::Simulation;
use crate::world::time::{MILLI, SECOND};
use model::pb::etcdserverpb as pb;
use model::{LeaseId, MemberId, Rejection, Request};
use node::Handle;

const LEASE: LeaseId = LeaseId(2);
const TTL: i64 = 600;

impl Simulation {
    /// Sends a request as root, and returns its result within a second.
    fn ask<T: Send + 'static, F>(
        &mut self,
        host: usize,
        what: &str,
        request: impl FnOnce(Handle) -> F,
    ) -> Result<T, Violation>
    where
        F: Future<Output = node::Result<T>> + Send + 'static,
    {
        self.receive(what, self.send(host, request)?, SECOND)
    }

    /// With slow logs, many writes pass the check before the log, and then find that earlier ones have filled the store.
    pub(super) fn play_filling_burst(&mut self) -> Check {
        for id in 0..self.hosts.len() {
            self.change(id, |host| host.slow_down(Part::Log, 60 * MILLI));
        }
        let (host, mut rejected) = (self.rng.index(self.hosts.len()), 0);
        let keys = Vec::from_iter((0..200).map(|number| format!("fill{number}")));
        for (key, result) in keys
            .iter()
            .zip(self.put_each(host, keys.clone(), Some(5 * MILLI))?)
        {
            let request = pb::RangeRequest {
                key: key.clone().into(),
                ..Default::default()
            };
            let model = &self.shared().checker.kv_model;
            match (result, model.range(&request, model.revision).count) {
                (Ok(()), 1) => {}
                (Err(node::Error::Rejected(Rejection::NoSpace)), 0) => rejected += 1,
                (result, count) => return Err(format!("{key} exists {count} times after {result:?}")),
            }
        }
        self.run_for(SECOND)?;
        let node = self.node(host)?;
        if rejected == 0 || !node.alarms().no_space() {
            return Err(format!(
                "{rejected} writes were rejected, and the alarms are {:?}",
                node.alarms()
            ));
        }
        drop(node);
        for host in 0..self.hosts.len() {
            self.node(host)?.maintenance().inherit_quota(None);
        }
        self.run_for(4 * SECOND)
    }

    fn expect_time_to_live(&mut self, least: i64, most: i64) -> Check {
        let request = pb::LeaseTimeToLiveRequest {
            id: LEASE.0,
            keys: false,
        };
        let ask = async move |node: Handle| node.leases().time_to_live(request, &node.root()).await;
        match self.ask(self.current_leader()?.0, "the time to live", ask)?.ttl {
            left if (least..=most).contains(&left) => Ok(()),
            left => Err(format!("the lease has {left} s left, expected {least} to {most}")),
        }
    }

    /// Crashes the leader or all members, and waits for the next leader.
    fn crash_leader_or_all(&mut self) -> Check {
        let (leader, all, power) = (
            self.current_leader()?.0,
            self.rng.percent(50),
            self.rng.percent(50),
        );
        for host in (0..self.hosts.len()).filter(|host| all || *host == leader) {
            self.crash(host, power);
            self.start_in(host, 0);
        }
        self.run_for(6 * SECOND)
    }

    pub(super) fn play_idle_lease(&mut self, leader: usize) -> Check {
        let grant = pb::LeaseGrantRequest {
            ttl: TTL,
            id: LEASE.0,
        };
        let granted_at = self.now;
        self.ask(leader, "the grant", async move |node| {
            node.leases().grant(grant, &node.root()).await
        })?;
        for crashes in 1..=3 {
            self.run_for(10 * SECOND)?;
            self.crash_leader_or_all()?;
            // The question takes another second.
            let age = ((self.now - granted_at) / SECOND) as i64;
            self.expect_time_to_live(TTL - age - 2, TTL - 10 * crashes)?;
        }
        let host = self.rng.index(self.hosts.len());
        self.ask(host, "the renewal", async |node| {
            node.leases().renew_one(LEASE, &node.root()).await
        })?;
        self.crash_leader_or_all()?;
        self.expect_time_to_live(TTL - 9, TTL + 1)?;
        let revoke = async |node: Handle| node.leases().revoke(LEASE, &node.root()).await;
        self.ask(self.current_leader()?.0, "the revocation", revoke)
            .map(drop)
    }

    /// Checks that h0 takes a write, and lists these voters, of which some count.
    fn expect_voters(&mut self, listed: usize, counted: usize) -> Result<Vec<pb::Member>, Violation> {
        let put = Request::Put(pb::PutRequest {
            key: "greeting".into(),
            value: self.now.to_string().into(),
            ..Default::default()
        });
        self.ask(0, "a write", async |node| node.propose(put, &node.root()).await)?;
        let members = self.ask(0, "member list", async |node| {
            node.members().list(true, &node.root()).await
        })?;
        let found = (
            members.iter().filter(|member| !member.is_learner).count(),
            self.node(0)?.raft().status().peers.len(),
        );
        match found == (listed, counted) {
            true => Ok(members),
            false => Err(format!(
                "{found:?} voters are listed and count, expected {listed} and {counted}"
            )),
        }
    }

    fn add_mistyped_voter(&mut self) -> Result<MemberId, Violation> {
        let urls = vec!["http://typo:2380".to_owned()];
        let added = self.ask(0, "member add", async |node| {
            node.members().add(urls, false, &node.root()).await
        })?;
        self.run_for(3 * SECOND)?;
        self.expect_voters(2, 1)?;
        let power = self.rng.percent(50);
        self.crash(0, power);
        self.start_in(0, 0);
        self.run_for(4 * SECOND)?;
        self.expect_voters(2, 1)?;
        added
            .member
            .map(|member| MemberId(member.id))
            .ok_or_else(|| text("no member was added"))
    }

    pub(super) fn play_mistyped_voter(&mut self) -> Check {
        let id = self.add_mistyped_voter()?;
        self.ask(0, "member remove", async move |node| {
            node.members().remove(id, &node.root()).await
        })?;
        self.expect_voters(1, 1)?;

        let (id, urls) = (self.add_mistyped_voter()?, vec!["http://second:2380".to_owned()]);
        self.ask(0, "member update", async move |node| {
            node.members().update(id, urls, &node.root()).await
        })?;
        let members = self.expect_voters(2, 1)?;
        self.join(id.0, &members)?;
        self.run_for(8 * SECOND)?;
        self.expect_voters(2, 2).map(drop)
    }
}
