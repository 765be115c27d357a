//! Clients that renew leases, and clients that compete for a lock.

use super::Caller;
use crate::history::{Check, Request};
use etcd_client::LockOptions;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use support::SplitMix64;
use tokio::time::{MissedTickBehavior, sleep};

const TTL: Duration = Duration::from_secs(2);

/// The TTL of a client's leases, and the time between its renewals.
#[derive(Clone, Copy)]
pub(crate) struct Pace {
    ttl: Duration,
    interval: Duration,
}

impl Pace {
    pub(crate) const EAGER: Pace = Pace {
        ttl: TTL,
        interval: Duration::from_millis(300),
    };
    /// A third of the TTL, as client libraries do. Members forward such renewals in batches.
    pub(crate) const FLEET: Pace = Pace {
        ttl: Duration::from_secs(3),
        interval: Duration::from_secs(1),
    };
}

/// Lease of a client.
struct Lease {
    id: i64,
    /// Time at which the grant or the last confirmed renewal was sent.
    confirmed: Duration,
}

async fn grant(caller: &mut Caller, ttl: Duration) -> Option<Lease> {
    let confirmed = caller.history.now();
    let id = caller
        .client
        .lease_grant(ttl.as_secs() as i64, None)
        .await
        .ok()?
        .id();
    Some(Lease { id, confirmed })
}

/// Renews one lease after the other, each until it ends.
pub(crate) async fn hold(mut caller: Caller, Pace { ttl, interval }: Pace) {
    loop {
        if let Some(mut lease) = grant(&mut caller, ttl).await {
            while renew(&mut caller, &mut lease, interval).await.is_none() {
                caller.rest_after_stream().await;
            }
            let (history, member) = (&caller.history, caller.member);
            let text = format!(
                "lease {:x}, renewed at m{member} at {:.3?}, has ended",
                lease.id, lease.confirmed
            );
            if history.now() < lease.confirmed + ttl {
                history.violation(Check::Leases, format!("{text} before its TTL of {ttl:?}"));
            } else if !history.excuses_expiry(member, lease.confirmed) {
                history.violation(
                    Check::Leases,
                    format!("{text}, although its client has kept renewing it"),
                );
            }
            let again = caller.client.lease_time_to_live(lease.id, None).await;
            if again.is_ok_and(|response| response.ttl() > 0) {
                history.violation(Check::Leases, format!("{text}, but has time left afterwards"));
            }
        }
        caller.rest().await;
    }
}

/// Sends renewals without waiting for their responses. Returns when the lease has ended, or `None` if the stream breaks.
async fn renew(caller: &mut Caller, lease: &mut Lease, interval: Duration) -> Option<()> {
    let history = &caller.history;
    let began = history.now();
    // Opening the stream is the first renewal.
    let (mut keeper, mut responses) = match caller.client.lease_keep_alive(lease.id).await {
        Ok(stream) => stream,
        Err(error) => return error.to_string().contains("lease not found").then_some(()),
    };
    lease.confirmed = began;
    let mut sent = VecDeque::new();
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                sent.push_back(history.now());
                keeper.keep_alive().await.ok()?;
            }
            response = responses.message() => {
                if response.ok()??.ttl() <= 0 {
                    return Some(());
                }
                lease.confirmed = sent.pop_front()?;
                history.call(Request::KeepAlive, caller.member, lease.confirmed, true);
            }
        }
    }
}

/// Member and time of each client that was certain to hold the lock.
pub(crate) type Holders = Mutex<Vec<(usize, Range<Duration>)>>;

/// Takes the lock again and again. Sometimes leaves it to the expiry of its lease, which must not come early.
pub(crate) async fn compete(mut caller: Caller, holders: Arc<Holders>, mut random: SplitMix64) {
    let history = caller.history.clone();
    loop {
        sleep(5 * caller.pause).await;
        let Some(lease) = grant(&mut caller, TTL).await else {
            continue;
        };
        let began = history.now();
        let locked = caller
            .client
            .lock("lock", Some(LockOptions::new().with_lease(lease.id)))
            .await;
        history.call(Request::Lock, caller.member, began, locked.is_ok());
        if locked.is_ok() {
            let mut held = history.now()..lease.confirmed + TTL;
            let is_abandoned = random.one_in(30);
            if !is_abandoned {
                sleep(2 * caller.pause).await;
                held.end = held.end.min(history.now());
            }
            let mut holders = holders.lock().expect("no panic");
            let overlaps = |other: &Range<Duration>| other.start.max(held.start) < other.end.min(held.end);
            if let Some((other, time)) = holders.iter().find(|(_, time)| overlaps(time)) {
                let text = format!(
                    "clients of m{other} and m{} held the lock at {time:.3?} and {held:.3?}",
                    caller.member
                );
                history.violation(Check::Locks, text);
            }
            holders.push((caller.member, held));
            if is_abandoned {
                continue;
            }
        }
        let _ = caller.client.lease_revoke(lease.id).await;
    }
}
