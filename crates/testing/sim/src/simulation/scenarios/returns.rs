//! A scenario in which members return after more writes than the others keep in memory.

use super::Part;
use crate::oracle::{Check, Violation, text};
use crate::simulation::Simulation;
use crate::world::disk::Flip;
use crate::world::time::{MILLI, SECOND};
use model::Request;
use model::pb::etcdserverpb as pb;
use node::Handle;
use wal::Dir;

const VALUE_BYTES: u64 = 2000;

/// Writes during an absence. They take several times as much as the log in memory.
const WRITES: u64 = 100;

async fn put(node: Handle, count: u64) -> node::Result<()> {
    let began = node.applied();
    for number in 0..count {
        // The oracle needs unique values.
        let mut value = format!("{} {began} {number}", node.member_id()).into_bytes();
        value.resize(VALUE_BYTES as usize, b'.');
        let put = pb::PutRequest {
            key: "large".into(),
            value: value.into(),
            ..Default::default()
        };
        node.propose(Request::Put(put), &node.root()).await?;
    }
    Ok(())
}

impl Simulation {
    pub(super) fn play_returning_members(&mut self, first: usize, follower: usize) -> Check {
        self.write(WRITES)?;
        let replica = *self.add_replicas(first)?.last().ok_or("there is no replica")?;
        if self.totals["snapshots"] == 0 {
            return Err(format!(
                "the new member h{replica} has received the whole history"
            ));
        }

        self.record("two members are away for long, and the leader changes");
        let leader = (follower + 1) % self.config.members;
        self.crash(follower, true);
        self.crash(replica, false);
        self.write(WRITES)?;
        self.run_for(11 * self.config.election)?;
        self.move_leader(leader)?;
        self.expect_return(&[follower, replica], false)?;

        self.record("a later term replaces entries in the leader's log, and the leader restarts");
        self.crash(replica, true);
        self.write(WRITES / 4)?;
        self.isolate(leader);
        drop(self.send(leader, |node| put(node, 1))?);
        self.run_for(4 * self.config.election)?;
        self.net.heal(self.now);
        self.write(WRITES)?;
        self.restart_as_leader(leader)?;
        self.expect_return(&[replica], false)?;

        self.return_with_slow_store(follower)?;
        for restarts in [false, true] {
            self.record("the leader's retained segments are damaged");
            self.crash(replica, false);
            self.write(WRITES)?;
            self.damage_retained_segments(leader)?;
            if restarts {
                self.restart_as_leader(leader)?;
            }
            self.expect_return(&[replica], true)?;
        }
        self.fill_disk(first)
    }

    /// Writes in two parts, because a member learns of a flush only when it applies further entries.
    fn write(&mut self, count: u64) -> Check {
        let (leader, _) = self.current_leader()?;
        for part in [count, 20] {
            let mut written = self.send(leader, move |node| put(node, part))?;
            loop {
                self.run_for(500 * MILLI)?;
                match written.try_recv() {
                    Err(tokio::sync::oneshot::error::TryRecvError::Empty) => {}
                    result => break result.map_err(text)?.map_err(text)?,
                }
            }
        }
        Ok(())
    }

    fn move_leader(&mut self, to: usize) -> Check {
        let leader = self.node(self.current_leader()?.0)?;
        leader
            .raft()
            .transfer_leader(self.hosts[to].member_id, Box::new(drop));
        self.run_for(SECOND)?;
        if self.current_leader()?.0 != to {
            return Err(format!("h{to} has not taken over"));
        }
        Ok(())
    }

    fn restart_as_leader(&mut self, host: usize) -> Check {
        let power = self.rng.percent(50);
        self.crash(host, power);
        self.start_in(host, 0);
        self.run_for(4 * self.config.election)?;
        self.move_leader(host)
    }

    /// Starts stopped hosts, and checks how they catch up.
    fn expect_return(&mut self, hosts: &[usize], needs_snapshot: bool) -> Check {
        let (before, deadline) = (self.totals["snapshots"], self.now + 15 * SECOND);
        let goal = self.node(self.current_leader()?.0)?.applied();
        hosts.iter().for_each(|host| self.start_in(*host, 0));
        for host in hosts {
            while self.hosts[*host].node().is_none_or(|node| node.applied() < goal) {
                if self.now > deadline {
                    return Err(format!("h{host} does not catch up"));
                }
                self.run_for(100 * MILLI)?;
            }
        }
        let snapshots = self.totals["snapshots"] - before;
        if (snapshots > 0) != needs_snapshot {
            return Err(format!(
                "the hosts {hosts:?} have caught up with {snapshots} snapshots"
            ));
        }
        Ok(())
    }

    fn return_with_slow_store(&mut self, host: usize) -> Check {
        self.crash(host, false);
        self.write(4 * WRITES)?;
        self.change(host, |host| host.slow_down(Part::Store, 200 * MILLI));
        let before = self.hosts[host].raft_bytes_received;
        self.expect_return(&[host], false)?;
        self.change(host, |host| host.slow_down(Part::Store, 0));
        let (received, missed) = (
            self.hosts[host].raft_bytes_received - before,
            4 * WRITES * VALUE_BYTES,
        );
        // Other traffic counts too, and the entries in memory are not paced. Without pacing, all arrive about twice.
        if received > missed * 7 / 4 {
            return Err(format!(
                "h{host} has missed {missed} bytes, but received {received}"
            ));
        }
        Ok(())
    }

    fn damage_retained_segments(&mut self, host: usize) -> Check {
        let files = self.hosts[host].volume.disk.files();
        let (offset, bit) = (1000 + self.rng.index(4000), self.rng.index(8));
        for name in files.list().map_err(text)? {
            if name.starts_with("spare-0") {
                Flip { name, offset, bit }.apply(&files);
            }
        }
        Ok(())
    }

    fn log_bytes(&self, host: usize) -> Result<usize, Violation> {
        let files = self.hosts[host].volume.disk.files();
        let names = files.list().map_err(text)?;
        Ok(names
            .iter()
            .filter_map(|name| files.read(name))
            .map(|bytes| bytes.len())
            .sum())
    }

    /// Another program fills the disk while the cluster is idle.
    fn fill_disk(&mut self, host: usize) -> Check {
        self.quiet_until = self.now + 3 * SECOND;
        self.run_for(SECOND)?;
        let before = self.log_bytes(host)?;
        self.change(host, |host| {
            host.volume.disk.set_faults(|faults| faults.is_nearly_full = true)
        });
        self.run_for(2 * SECOND)?;
        let after = self.log_bytes(host)?;
        if after > before / 4 {
            return Err(format!(
                "h{host} keeps {after} of {before} bytes of log on a nearly full disk"
            ));
        }
        Ok(())
    }
}
