//! Meetings of a cluster of one with a larger cluster, on either side of the exemptions in `checks::authority`.

use crate::host::VOTERS;
use crate::operator::steps::{HOSTS, Operator};
use crate::oracle::Violation;
use crate::world::time::SECOND;

impl Operator<'_> {
    /// Stops all machines, and begins a cluster of one that is far in time from any other quorum.
    fn begin_during_outage(&mut self, host: usize) -> Result<(), Violation> {
        for other in 0..HOSTS {
            self.sim.hosts[other].crashes.plan(None);
            self.stop(other);
        }
        self.run_for(3 * SECOND)?;
        if !self.found_alone(host)? {
            return Err(format!("h{host} does not serve as a cluster of one"));
        }
        self.run_for(3 * SECOND)
    }

    /// One of three initial members begins alone by mistake. The other two then bootstrap the intended cluster.
    pub(super) fn miss_bootstrap(&mut self, host: usize) -> Result<(), Violation> {
        let host = host % VOTERS;
        self.prepare_bootstrap()?;
        // With automatic replacement, a bootstrap always waits for all initial members.
        for machine in &mut self.sim.hosts {
            machine.flags.replaces = false;
        }
        self.allow_partial_bootstrap();
        self.begin_during_outage(host)?;
        self.cut_off(1 << host);
        (0..VOTERS).for_each(|other| self.start(other));
        self.expect("the bootstrap", 15 * SECOND, |run| {
            (0..VOTERS).all(|other| run.sim.hosts[other].serving().is_some())
        })?;
        self.heal();
        self.expect_winner("the stop of the lone member", host, false)
    }

    /// `member add` names the address of an unrelated, new cluster of one.
    pub(super) fn add_unrelated_cluster(&mut self) -> Result<(), Violation> {
        let spare = HOSTS - 1;
        self.begin_during_outage(spare)?;
        self.start_all();
        self.repeat("member add", |run| run.announce(0, spare, true))?;
        self.run_for(5 * SECOND)
    }

    /// A cluster grows from one member, whose disk is then rolled back to the time when it was alone.
    pub(super) fn roll_back_first_member(&mut self) -> Result<(), Violation> {
        self.prepare_bootstrap()?;
        self.begin_during_outage(0)?;
        self.copy_disk(0)?;
        for new in 1..VOTERS {
            self.add_member(0, new)?;
        }
        self.run_for(2 * SECOND)?;
        self.cut_off(1);
        self.remount(0)?;
        self.run_for(5 * SECOND)?;
        self.heal();
        self.run_for(5 * SECOND)
    }
}
