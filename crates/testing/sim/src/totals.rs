//! Statistics of runs.

use crate::world::time::Nanos;

/// Statistics of one or many runs.
#[derive(Clone, Copy, Debug, Default)]
pub struct Totals {
    /// Simulated time.
    pub time: Nanos,
    /// Number of runs.
    pub seeds: u64,
    /// Events of the simulation.
    pub events: u64,
    /// Entries of the log.
    pub entries: u64,
    /// Calls that succeeded.
    pub answered: u64,
    /// Calls that were definitely rejected.
    pub rejected: u64,
    /// Calls with an unknown outcome.
    pub unknown: u64,
    /// Processes that were killed.
    pub kills: u64,
    /// Power failures.
    pub power: u64,
    /// Network partitions of all kinds.
    pub partitions: u64,
    /// Process pauses and disk stalls.
    pub pauses: u64,
    /// Disk faults: EIO and ENOSPC.
    pub disk_faults: u64,
    /// Flipped bits.
    pub flips: u64,
    /// Elections won.
    pub leaders: u64,
    /// Membership changes.
    pub members: u64,
    /// Snapshots received.
    pub snapshots: u64,
    /// Events delivered to watchers.
    pub watch_events: u64,
    /// Leases that expired.
    pub expired: u64,
    /// Lease renewals.
    pub renewed: u64,
    /// Locks acquired.
    pub locks: u64,
    /// Log entries rejected because of permissions or alarms.
    pub forbidden: u64,
}

impl Totals {
    /// Adds the statistics of another run.
    pub fn add(&mut self, other: &Totals) {
        let pairs = [
            (&mut self.time, other.time),
            (&mut self.seeds, other.seeds),
            (&mut self.events, other.events),
            (&mut self.entries, other.entries),
            (&mut self.answered, other.answered),
            (&mut self.rejected, other.rejected),
            (&mut self.unknown, other.unknown),
            (&mut self.kills, other.kills),
            (&mut self.power, other.power),
            (&mut self.partitions, other.partitions),
            (&mut self.pauses, other.pauses),
            (&mut self.disk_faults, other.disk_faults),
            (&mut self.flips, other.flips),
            (&mut self.leaders, other.leaders),
            (&mut self.members, other.members),
            (&mut self.snapshots, other.snapshots),
            (&mut self.watch_events, other.watch_events),
            (&mut self.expired, other.expired),
            (&mut self.renewed, other.renewed),
            (&mut self.locks, other.locks),
            (&mut self.forbidden, other.forbidden),
        ];
        for (sum, more) in pairs {
            *sum += more;
        }
    }
}
