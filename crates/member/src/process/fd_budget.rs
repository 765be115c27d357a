//! Budget of file descriptors. Client connections must never prevent the WAL from opening its next segment.

use anyhow::ensure;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Minimum for a member, as in etcd.
const MEMBER_MIN: usize = 150;
/// Reserved for the WAL, connections to peers, runtimes, log files and backups.
const RESERVED: usize = 64;
/// Maximum for the store, which has no use for more.
const STORE_MAX: usize = 2048;
/// Maximum for incoming peer connections; a cluster needs a handful.
const PEERS_MAX: usize = 256;

/// Allocation of the process's file descriptors.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FdBudget {
    /// Files that the store may keep open.
    pub store: u16,
    /// Incoming connections from peers.
    pub peers: usize,
    /// Client connections.
    pub clients: usize,
}

impl FdBudget {
    /// Raises the soft limit to the hard limit and returns the budget. Fails if the limit is too low.
    pub fn allocate() -> anyhow::Result<FdBudget> {
        let limit = getrlimit(Resource::Nofile);
        let raised = Rlimit {
            current: limit.maximum,
            ..limit
        };
        let current = match setrlimit(Resource::Nofile, raised) {
            Ok(()) => limit.maximum,
            Err(_) => limit.current,
        };
        // `None` means unlimited.
        let limit = current.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
        ensure!(
            limit >= MEMBER_MIN,
            "the limit of open files is too low: {limit}; raise it to at least {MEMBER_MIN} (ulimit -n, or \
             LimitNOFILE in a systemd unit)"
        );
        Ok(FdBudget::of(limit))
    }

    /// Returns the part of `peers` that is for probes and operators, when clients have used up their share.
    pub(crate) fn probes(&self) -> usize {
        (self.peers.saturating_sub(32) / 4 * 3).max(2)
    }

    fn of(limit: usize) -> FdBudget {
        let store = (limit / 4).clamp(64, STORE_MAX);
        let peers = (limit / 8).min(PEERS_MAX);
        FdBudget {
            store: store as u16,
            peers,
            clients: limit.saturating_sub(RESERVED + store + peers).max(1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_budget_does_not_exceed_the_limit() {
        for limit in [150, 256, 1024, 20_000, 1 << 20, usize::MAX] {
            let shares = FdBudget::of(limit);
            let sum = RESERVED + usize::from(shares.store) + shares.peers + shares.clients;
            assert!(sum <= limit, "{shares:?} of {limit}");
            assert!(shares.store >= 64 && shares.peers >= 16);
        }
        assert_eq!(FdBudget::of(150).clients, 4);
        assert_eq!(FdBudget::of(1024).clients, 576);
    }
}
