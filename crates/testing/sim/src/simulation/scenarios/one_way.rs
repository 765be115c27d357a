//! The scenario in which connections can be opened in one direction only.

use crate::oracle::{Check, Violation};
use crate::simulation::Simulation;
use crate::world::time::{MILLI, SECOND};
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use node::Handle;

const LEASE: LeaseId = LeaseId(2);

impl Simulation {
    pub(super) fn play_one_way_connections(&mut self, leader: usize) -> Check {
        let grant = pb::LeaseGrantRequest {
            ttl: 600,
            id: LEASE.0,
        };
        let granted = self.send(leader, async move |node| {
            node.leases().grant(grant, &node.root()).await
        })?;
        self.receive("the grant", granted, SECOND)?;
        for (is_leader, outward) in [(false, true), (false, false), (true, true), (true, false)] {
            let before = self.current_leader()?;
            let host = (before.0 + usize::from(!is_leader)) % self.config.members;
            self.block_connections(host, outward);
            self.expect_renewals_except_at((outward && !is_leader).then_some(host))?;
            self.net.heal(self.now);
            self.expect_renewals_except_at(None)?;
            if (outward || !is_leader) && self.current_leader()? != before {
                return Err("a leader that voters can call has handed over".to_owned());
            }
        }
        let (leader, _) = self.current_leader()?;
        let follower = (leader + 1) % self.config.members;
        let revoked = self.send(leader, async |node| {
            node.leases().revoke(LEASE, &node.root()).await
        })?;
        self.receive("the revocation", revoked, SECOND)?;

        self.isolate(leader);
        for _ in 0..80 {
            self.run_for(50 * MILLI)?;
            if self.sends_clients_away(follower)? {
                return Err(format!("h{follower} sends its clients away during an election"));
            }
        }
        Ok(())
    }

    fn sends_clients_away(&self, host: usize) -> Result<bool, Violation> {
        Ok(*self.node(host)?.unreachable_leader_watch().borrow())
    }

    /// Checks that exactly those members keep their clients that can renew a lease, and that all but `mute` can.
    fn expect_renewals_except_at(&mut self, mute: Option<usize>) -> Check {
        self.run_for(3 * SECOND)?;
        for host in 0..self.config.members {
            let renew = async |node: Handle| node.leases().renew_one(LEASE, &node.root()).await;
            let renewal = self.receive("a renewal", self.send(host, renew)?, 200 * MILLI);
            match (renewal, self.sends_clients_away(host)?) {
                (Ok(_), true) => return Err(format!("h{host} renews leases, but sends its clients away")),
                (Err(error), false) => return Err(format!("h{host} keeps its clients, although {error}")),
                (Err(error), true) if mute != Some(host) => return Err(format!("at h{host}, {error}")),
                _ => {}
            }
        }
        Ok(())
    }
}
