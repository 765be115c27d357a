//! Lowers the clients' memory while the process is close to its own limit.
//!
//! The store, the watchers and the clients each have a budget, and each can briefly need more than it counts. Those peaks
//! together exceed a small member's memory. Only clients can wait, so they get what the process really has left.

use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// Charges are exact, so the measurement only has to follow what grows beside them.
const AGE_MAX: Duration = Duration::from_millis(10);
/// For the program's code, and for what grows after the clients have taken their share. Without it, the kernel reads the
/// same pages from the disk again and again, and the member stalls for seconds.
const MARGIN_BYTES: usize = 64 << 20;

pub(super) struct Headroom {
    /// The use that the process should stay below.
    target: usize,
    used: fn() -> Option<usize>,
    /// The last result of [`Headroom::ceiling`].
    last: Mutex<Option<(Instant, usize)>>,
}

impl Headroom {
    pub(super) fn new(process_limit: usize, used: fn() -> Option<usize>) -> Headroom {
        Headroom {
            target: process_limit - MARGIN_BYTES.clamp(process_limit / 8, process_limit / 4),
            used,
            last: Mutex::default(),
        }
    }

    /// Returns the limit of the account for a connection that has `own` of the `held` bytes.
    ///
    /// A quarter of `limit` always remains. A connection that is nearly alone keeps all of it, so that a member which is
    /// full for good still sends every response that its settings allow.
    pub(super) fn lower(&self, limit: usize, held: usize, own: usize, now: Instant) -> usize {
        match held - own <= limit / 4 {
            true => limit,
            false => self.ceiling(held, now).clamp(limit / 4, limit),
        }
    }

    /// Returns whether the process has even used a part of its margin, although clients get less at its target.
    pub(super) fn is_used_up(&self, held: usize, now: Instant) -> bool {
        held > self.ceiling(held, now) + MARGIN_BYTES / 8
    }

    /// Returns how much clients can hold without taking the process beyond its target.
    fn ceiling(&self, held: usize, now: Instant) -> usize {
        let mut last = self.last.lock();
        match *last {
            Some((time, ceiling)) if now < time + AGE_MAX => ceiling,
            _ => {
                let beside = (self.used)().unwrap_or(0).saturating_sub(held);
                last.insert((now, self.target.saturating_sub(beside))).1
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::MemoryAccount;
    use super::super::account::Claim;
    use super::*;
    use std::cell::Cell;

    const MIB: usize = 1 << 20;

    thread_local!(static USED: Cell<Option<usize>> = const { Cell::new(None) });

    /// Returns the MiB that clients get in a process of 256 MiB, whose other parts use `beside` MiB.
    #[expect(clippy::disallowed_methods, reason = "only a starting point")]
    fn granted(beside: Option<usize>, clients: usize, claim: Claim) -> usize {
        let (account, start) = (MemoryAccount::new(64 * MIB), Instant::now());
        account.keep_process_within(256 * MIB, || USED.get());
        let _connections = Vec::from_iter((0..clients).map(|_| account.connect(None)));
        let take = |held: &usize| {
            USED.set(beside.map(|beside| (beside + held) * MIB));
            let now = start + Duration::from_millis(*held as u64 * 4);
            account.reserve((held % clients) as u64, MIB, claim, now).is_ok()
        };
        (0..).take_while(take).count()
    }

    /// Fault: the store, the watchers and hundreds of large puts each stay within their budget, and the member is killed.
    #[test]
    fn clients_get_what_the_process_has_left() {
        for claim in [Claim::Free, Claim::Patient, Claim::Urgent] {
            for (beside, expected) in [(None, 64), (Some(100), 64), (Some(160), 32), (Some(250), 17)] {
                assert_eq!(granted(beside, 100, claim), expected, "{beside:?}, {claim:?}");
            }
        }
    }

    /// Fault: connections that stalled before the process grew lock everybody else out.
    #[test]
    #[expect(clippy::disallowed_methods, reason = "only a starting point")]
    fn stalled_connections_give_way_to_a_lower_limit() {
        let account = MemoryAccount::new(64 * MIB);
        account.keep_process_within(256 * MIB, || Some(250 * MIB));
        let _stalled = Vec::from_iter((0..60).map(|_| account.connect(None).transfer(MIB)));
        let (_reader, later) = (account.connect(None), Instant::now() + Duration::from_secs(10));
        assert!(account.reserve(60, MIB, Claim::Patient, later).is_ok());
        assert!(account.reserved() <= 16 * MIB);
    }

    /// Fault: calls take more than their charge, and a flood of them gets the member killed.
    #[test]
    #[expect(clippy::disallowed_methods, reason = "only a starting point")]
    fn a_flood_of_calls_stops_when_the_process_is_full() {
        for clients in [1, 1000] {
            let account = MemoryAccount::new(64 * MIB);
            account.keep_process_within(256 * MIB, || USED.get());
            let connections = Vec::from_iter((0..clients).map(|_| account.connect(None)));
            USED.set(Some(240 * MIB));
            let flood = connections.iter().cycle().map_while(|it| it.start_call().ok());
            let calls = Vec::from_iter(flood);
            assert!((2000..7000).contains(&calls.len()), "{}", calls.len());
            assert!(account.connect(None).start_call().is_ok());
            USED.set(Some(100 * MIB));
            let later = Instant::now() + Duration::from_secs(60);
            assert!(account.reserve(0, MIB, Claim::FurtherCall, later).is_ok());
        }
    }

    #[test]
    fn a_lone_client_and_new_calls_are_not_held_back() {
        assert_eq!(granted(Some(250), 1, Claim::Free), 64);
        assert!(granted(Some(250), 100, Claim::Call) >= 64);
    }
}
