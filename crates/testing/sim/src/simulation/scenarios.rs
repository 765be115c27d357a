//! Plays a scenario, and checks its outcome.

mod compactions;
mod delays;
mod guests;
mod one_way;
mod requests;
mod results;
mod returns;
mod round_trips;
mod sites;

use crate::host::Host;
use crate::oracle::Violation;
use crate::plot::{Part, Scenario};
use crate::simulation::Simulation;
use crate::world::time::{MILLI, Nanos, SECOND};
use model::Rejection;

/// Time within which a slow leader must have handed over.
const HANDOVER_TIME: Nanos = 5 * SECOND;

/// Time for which leadership must then stay where it is.
const QUIET_TIME: Nanos = 6 * SECOND;

/// Duration of a sync from which a disk looks slow for a moment. More than 99 of 100 syncs take under a quarter of it.
const HICCUP: Nanos = 50 * MILLI;

/// Delay of a leader beside which no hiccup of another disk matters.
const VERY_SLOW: Nanos = 400 * MILLI;

/// Longer than any scenario.
const FOR_EVER: Nanos = 3600 * SECOND;

impl Host {
    fn slow_down(&mut self, part: Part, by: Nanos) {
        match part {
            Part::Log => self.delays.sync_delay = by,
            Part::Store => self.delays.apply_delay = by,
        }
    }
}

impl Simulation {
    pub(crate) fn play(&mut self, scenario: Scenario) -> Result<(), Violation> {
        if scenario != Scenario::IsolatedLeader {
            self.run_for(2 * SECOND)?;
        }
        let (leader, term) = self.current_leader()?;
        let follower = (leader + 1) % self.config.members;
        let delay = self.rng.within(250 * MILLI, 600 * MILLI);
        match scenario {
            Scenario::SlowLeader(part) => {
                self.change(leader, |host| host.slow_down(part, delay));
                self.expect_handover(|next| next != leader)?;
                self.expect_lagging(None)
            }
            Scenario::StalledLeader(part) => {
                self.stall(leader, part);
                self.expect_handover(|next| next != leader)?;
                self.recover_from_stall(leader, part)
            }
            Scenario::StalledFollower(part) => {
                self.stall(follower, part);
                self.expect_leader(leader, term, QUIET_TIME)?;
                self.recover_from_stall(follower, part)
            }
            Scenario::AllSlow(part) => {
                for id in 0..self.config.members {
                    self.change(id, |host| host.slow_down(part, delay));
                }
                self.expect_leader(leader, term, 2 * QUIET_TIME)?;
                self.expect_lagging(None)
            }
            Scenario::Priority => self.play_priority(leader, follower),
            Scenario::PowerFailureAheadOfLog => self.play_power_failure(leader),
            Scenario::SlowLeaderAmongOlder => self.play_slow_leader_among_older(delay, 0),
            Scenario::BusyLeaderWithoutLog => self.play_hanging_log(leader),
            Scenario::BusyFollowerWithoutLog => self.play_hanging_log(follower),
            Scenario::AllLogsHang => self.play_hanging_logs(leader, follower, None),
            Scenario::MostLogsHang => self.play_hanging_logs(leader, follower, Some(follower)),
            Scenario::RenewalsWithoutCommits => self.play_hanging_logs(leader, follower, Some(leader)),
            Scenario::SlowLinks => self.play_slow_links(leader, follower),
            Scenario::NarrowLinks => self.play_narrow_links(leader, follower),
            Scenario::LeaderAfterFollower => self.play_leader_after_follower(leader, follower),
            Scenario::ChangeLostWithLeader => self.play_lost_change(leader, follower),
            Scenario::ReadsAfterTransfer => self.play_reads_after_transfer(leader, follower),
            Scenario::RenewalsBesideStalledStores => self.play_renewals(leader, follower),
            Scenario::LeaderRemovedByFollower => self.play_leader_removal(leader, follower),
            Scenario::OneRoundTrip(_) => self.play_one_round_trip(leader, follower),
            Scenario::RevocationAheadOfLeader => self.play_early_revocation(leader, follower),
            Scenario::GrantsToStalledFollowers => self.play_grants_to_stalled_followers(leader, follower),
            Scenario::DeposedLeaderWithFollower => self.play_deposed_leader(leader, follower),
            Scenario::CutOffReplica => self.play_cut_off_replica(leader, true),
            Scenario::SmallQuotas => self.play_small_quotas(leader),
            Scenario::ReturningMembers => self.play_returning_members(leader, follower),
            Scenario::FullStore => self.play_full_store(leader),
            Scenario::AgingHistory => self.play_aging_history(),
            Scenario::FillingBurst => self.play_filling_burst(),
            Scenario::IdleLease => self.play_idle_lease(leader),
            Scenario::MistypedVoter => self.play_mistyped_voter(),
            Scenario::OneWayConnections => self.play_one_way_connections(leader),
            Scenario::Switch => self.play_switch(leader),
            Scenario::MuteReplica => self.play_cut_off_replica(leader, false),
            Scenario::StalledReplicas(part) => self.play_stalled_replicas(leader, part),
            Scenario::IsolatedLeader => {
                self.isolate(leader);
                self.run_for(5 * SECOND / 2)?;
                // All clients may wait at the isolated member by now.
                let next = self.node(self.current_leader()?.0)?;
                (0..2 * self.config.catch_up_entries).for_each(|_| next.raft().append_empty_entry());
                self.run_for(SECOND / 2)
            }
        }
    }

    /// `hiccup` is added to the syncs of h1, a preferred member, until the leader hands over.
    fn play_slow_leader_among_older(&mut self, delay: Nanos, hiccup: Nanos) -> Result<(), Violation> {
        self.config.older_members = true;
        self.expect_failures_at(0);
        self.node(self.current_leader()?.0)?
            .raft()
            .transfer_leader(self.hosts[0].member_id, Box::new(drop));
        for id in (2..self.config.members).step_by(2) {
            self.change(id, |host| host.set_priority(0));
        }
        self.run_for(SECOND)?;
        self.change(0, |host| host.slow_down(Part::Log, delay));
        self.hosts[1].slow_down(Part::Log, hiccup);
        for host in &mut self.hosts {
            host.delays.longest_sync = 0;
        }
        let (first, term) = self.current_leader()?;
        let deadline = self.now + HANDOVER_TIME;
        while self.now < deadline && self.node(first)?.is_leader() {
            self.run_for(100 * MILLI)?;
        }
        self.hosts[1].slow_down(Part::Log, 0);
        // If the disks of all preferred members were slow too, another member may lead until they have recovered.
        let mut preferred = (0..self.config.members).filter(|id| self.config.is_older(*id));
        let may_detour =
            delay < VERY_SLOW && preferred.all(|id| self.hosts[id].delays.longest_sync >= HICCUP);
        self.run_for(deadline - self.now)?;
        let (leader, reached) = self.current_leader()?;
        if !self.config.is_older(leader) {
            return Err(format!("h{leader} leads five seconds after h0 became slow"));
        }
        if may_detour && reached == term + 2 {
            self.count("exempt elections: detour");
            return self.expect_leader(leader, reached, QUIET_TIME);
        }
        self.expect_leader(leader, term + 1, QUIET_TIME)
    }

    fn play_power_failure(&mut self, leader: usize) -> Result<(), Violation> {
        self.stall(leader, Part::Log);
        self.run_for(200 * MILLI)?;
        let node = self.node(leader)?;
        let appended = node.raft().status().last_index;
        self.run_for(500 * MILLI)?;
        if node.applied().0 <= appended {
            return Err(format!("h{leader} waits for its own disk\n{}", self.states()));
        }
        drop(node);
        self.crash(leader, true);
        self.restart(leader);
        self.run_for(2 * SECOND)
    }

    fn play_lost_change(&mut self, leader: usize, follower: usize) -> Result<(), Violation> {
        self.expect_failures_at(leader);
        // After a kill, the follower could notice in time, and keep the change for the next leader.
        self.crash(leader, true);
        self.start_in(leader, FOR_EVER);
        let urls = vec![self.hosts[follower].url.replace("2380", "2381")];
        let mut result = self.send(follower, async |node| {
            node.members().update(node.member_id(), urls, &node.root()).await
        })?;
        self.run_for(3 * SECOND)?;
        match result.try_recv() {
            Ok(Err(node::Error::Rejected(Rejection::TimeoutLeaderFailure))) => Ok(()),
            other => Err(format!(
                "the change that was lost with h{leader} has the result {other:?}"
            )),
        }
    }

    fn play_priority(&mut self, first: usize, preferred: usize) -> Result<(), Violation> {
        self.change(preferred, |host| host.set_priority(200));
        self.node(first)?.raft().set_auto_handover(false);
        self.expect_leader(first, self.current_leader()?.1, 5 * SECOND)?;
        self.node(first)?.raft().set_auto_handover(true);
        self.expect_handover(|next| next == preferred)?;

        self.record("an operator moves the leader");
        self.node(preferred)?
            .raft()
            .transfer_leader(self.hosts[first].member_id, Box::new(drop));
        self.expect_handover(|next| next == first)?;

        self.expect_failures_at(preferred);
        self.crash(preferred, false);
        self.start_in(preferred, 0);
        self.expect_handover(|next| next == preferred)?;

        // Slow, but fast enough to stay caught up.
        self.change(preferred, |host| host.slow_down(Part::Log, 130 * MILLI));
        self.expect_handover(|next| next != preferred)?;
        // Longer than the pause between two handovers for a priority.
        let (leader, term) = self.current_leader()?;
        self.expect_leader(leader, term, 15 * SECOND)
    }

    fn node(&self, id: usize) -> Result<node::Handle, Violation> {
        self.hosts[id]
            .node()
            .cloned()
            .ok_or_else(|| format!("h{id} does not run"))
    }

    fn current_leader(&self) -> Result<(usize, u64), Violation> {
        let leader = self.leader().map(|(id, node)| (id, node.term().0));
        leader.ok_or_else(|| format!("no member leads\n{}", self.states()))
    }

    fn change(&mut self, id: usize, change: impl FnOnce(&mut Host)) {
        self.record(&format!("the scenario changes h{id}"));
        change(&mut self.hosts[id]);
    }

    /// Sets the only member at which requests may fail.
    fn expect_failures_at(&mut self, id: usize) {
        self.shared().faulty_member = Some(id);
    }

    fn stall(&mut self, id: usize, part: Part) {
        self.expect_failures_at(id);
        let until = self.now + FOR_EVER;
        self.change(id, |host| match part {
            Part::Log => host.delays.stalled_until = until,
            Part::Store => host.delays.store_stalled_until = until,
        });
    }

    /// Checks that one election brings an expected leader in time, and that it stays.
    fn expect_handover(&mut self, is_expected: impl Fn(usize) -> bool) -> Result<(), Violation> {
        let (before, term) = self.current_leader()?;
        self.run_for(HANDOVER_TIME)?;
        let (leader, _) = self.current_leader()?;
        if !is_expected(leader) {
            return Err(format!(
                "h{leader} leads five seconds after a change under h{before}"
            ));
        }
        self.expect_leader(leader, term + 1, QUIET_TIME)
    }

    fn expect_leader(&mut self, id: usize, term: u64, time: Nanos) -> Result<(), Violation> {
        self.run_for(time)?;
        match self.current_leader()? {
            found if found == (id, term) => Ok(()),
            (other, later) => Err(format!(
                "h{other} leads in term {later}, expected h{id} in term {term}"
            )),
        }
    }

    fn expect_lagging(&self, lagging: Option<usize>) -> Result<(), Violation> {
        for id in 0..self.config.members {
            let health = self.node(id)?.raft().health();
            if health.is_lagging != (lagging == Some(id)) {
                return Err(format!("h{id} has {health:?}, but {lagging:?} should lag"));
            }
        }
        Ok(())
    }

    fn recover_from_stall(&mut self, id: usize, part: Part) -> Result<(), Violation> {
        self.expect_lagging((part == Part::Store).then_some(id))?;
        self.heal();
        self.run_for(3 * SECOND)?;
        self.expect_lagging(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::SimConfig;
    use crate::run::run_with;

    /// Random hiccups seldom come at the right moment.
    #[test]
    fn hiccup_of_the_preferred_member_causes_a_counted_detour() {
        let config = SimConfig {
            members: 3,
            ..Scenario::SlowLeaderAmongOlder.config(0)
        };
        let report = run_with(0, Some(config), |sim| {
            sim.found()?;
            sim.run_for(2 * SECOND)?;
            sim.play_slow_leader_among_older(210 * MILLI, 130 * MILLI)
        });
        let report = report.unwrap_or_else(|failure| panic!("{failure}"));
        assert_eq!(report.totals["exempt elections: detour"], 1);
    }
}
