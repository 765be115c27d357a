//! Queue for password checks, which is fair to clients and users.
//!
//! A check takes a core for some 60 ms, so only a few run at a time. Clients take turns, and so do the users of each
//! client. A client that floods the queue thus delays mainly itself, and so does one that guesses the password of one
//! user through a proxy which others also use.

use parking_lot::Mutex;
use std::collections::{HashMap, VecDeque};
use std::hash::Hash;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Minimum number of new waiters between two removals of the canceled ones.
const SWEEP_INTERVAL_MIN: usize = 64;

/// Rounds of checks without a pause from which the queue counts as congested: two seconds at the default cost.
const CONGESTED_ROUNDS: usize = 30;

pub(crate) struct PasswordQueue {
    state: Mutex<State>,
}

struct State {
    running: usize,
    running_max: usize,
    /// Checks that have begun since a permit last found no waiter.
    streak: usize,
    /// New waiters until the canceled ones are removed. No limit of their clients counts them any more.
    until_sweep: usize,
    waiting: ByAddress<ByAddress<ByAddress<ByUser>>>,
}

/// For sites, subnets and single addresses. With IPv6, one client can have any number of addresses.
type ByAddress<Q> = Turns<Option<IpAddr>, Q>;
type ByUser = Turns<String, VecDeque<oneshot::Sender<Permit>>>;

/// Permission to run one check. Dropping it admits the next one.
pub(crate) struct Permit {
    /// `None` once the permit is void.
    queue: Option<Arc<PasswordQueue>>,
}

impl PasswordQueue {
    pub(crate) fn is_congested(&self) -> bool {
        let state = self.state.lock();
        state.streak / state.running_max >= CONGESTED_ROUNDS
    }

    /// Notes that a permit is used for bcrypt, and not only for a look at the cache.
    pub(crate) fn count_check(&self) {
        self.state.lock().streak += 1;
    }

    pub(crate) fn new(running_max: usize) -> Arc<PasswordQueue> {
        Arc::new(PasswordQueue {
            state: Mutex::new(State {
                running: 0,
                running_max: running_max.max(1),
                streak: 0,
                until_sweep: 0,
                waiting: Turns::default(),
            }),
        })
    }

    /// Waits for the turn of a check for `user`, requested by the client at `address`.
    pub(crate) async fn acquire(self: &Arc<Self>, address: Option<IpAddr>, user: &str) -> Permit {
        let receiver = {
            let mut state = self.state.lock();
            if state.running < state.running_max {
                state.running += 1;
                return Permit::new(self);
            }
            state.until_sweep = match state.until_sweep {
                0 => state
                    .waiting
                    .keep(&|sender| !sender.is_closed())
                    .max(SWEEP_INTERVAL_MIN),
                left => left - 1,
            };
            let (sender, receiver) = oneshot::channel();
            let [subnet, site] = match address {
                Some(ip) if ip.to_canonical().is_ipv6() => support::fair_table::networks(ip).map(Some),
                _ => [address; 2],
            };
            let users = state.waiting.source(site).source(subnet).source(address);
            users.source(user.to_owned()).push_back(sender);
            receiver
        };
        match receiver.await {
            Ok(permit) => permit,
            // Does not happen: a sender leaves the queue only with a permit.
            Err(_) => Permit { queue: None },
        }
    }
}

impl Permit {
    fn new(queue: &Arc<PasswordQueue>) -> Permit {
        Permit {
            queue: Some(Arc::clone(queue)),
        }
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let Some(queue) = self.queue.take() else {
            return;
        };
        loop {
            let mut state = queue.state.lock();
            let Some(next) = state.waiting.next() else {
                state.running -= 1;
                state.streak = 0;
                return;
            };
            drop(state);
            match next.send(Permit::new(&queue)) {
                Ok(()) => return,
                // The caller no longer waits.
                Err(mut permit) => permit.queue = None,
            }
        }
    }
}

/// Items of several sources, which take turns.
struct Turns<K, Q> {
    order: VecDeque<K>,
    sources: HashMap<K, Q>,
}

/// Items that wait, in the order in which they are taken.
trait Waiting {
    type Item;

    fn next(&mut self) -> Option<Self::Item>;

    fn is_empty(&self) -> bool;

    /// Removes the items that are not wanted, and returns the number of the others.
    fn keep(&mut self, is_wanted: &dyn Fn(&Self::Item) -> bool) -> usize;
}

impl<T> Waiting for VecDeque<T> {
    type Item = T;

    fn next(&mut self) -> Option<T> {
        self.pop_front()
    }

    fn is_empty(&self) -> bool {
        VecDeque::is_empty(self)
    }

    fn keep(&mut self, is_wanted: &dyn Fn(&T) -> bool) -> usize {
        self.retain(is_wanted);
        self.len()
    }
}

impl<K, Q> Default for Turns<K, Q> {
    fn default() -> Turns<K, Q> {
        Turns {
            order: VecDeque::new(),
            sources: HashMap::new(),
        }
    }
}

impl<K: Clone + Eq + Hash, Q: Default> Turns<K, Q> {
    /// Returns the items of a source. Add one: each source must have an item.
    fn source(&mut self, key: K) -> &mut Q {
        self.sources.entry(key).or_insert_with_key(|key| {
            self.order.push_back(key.clone());
            Q::default()
        })
    }
}

impl<K: Clone + Eq + Hash, Q: Waiting> Waiting for Turns<K, Q> {
    type Item = Q::Item;

    fn keep(&mut self, is_wanted: &dyn Fn(&Q::Item) -> bool) -> usize {
        let kept = self.sources.values_mut().map(|items| items.keep(is_wanted)).sum();
        self.sources.retain(|_, items| !items.is_empty());
        self.order.retain(|key| self.sources.contains_key(key));
        kept
    }

    fn next(&mut self) -> Option<Q::Item> {
        let key = self.order.pop_front()?;
        let source = self.sources.get_mut(&key)?;
        let item = source.next();
        if source.is_empty() {
            self.sources.remove(&key);
        } else {
            self.order.push_back(key);
        }
        item
    }

    fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::Pin;
    use std::task::{Context, Poll, Waker};

    const CONCURRENT_MAX: usize = 2;
    type Check = Pin<Box<dyn Future<Output = Permit>>>;

    const FLOOD: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 1)));
    const OTHER: Option<IpAddr> = Some(IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2)));

    /// Returns the permit if it is the turn of the check.
    fn admitted(check: &mut Check) -> Option<Permit> {
        match check.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(permit) => Some(permit),
            Poll::Pending => None,
        }
    }

    fn start(queue: &Arc<PasswordQueue>, address: Option<IpAddr>, user: &'static str) -> Check {
        let queue = Arc::clone(queue);
        Box::pin(async move { queue.acquire(address, user).await })
    }

    /// Starts a check, which waits.
    fn wait(queue: &Arc<PasswordQueue>, address: Option<IpAddr>, user: &'static str) -> Check {
        let mut check = start(queue, address, user);
        assert!(admitted(&mut check).is_none());
        check
    }

    /// Takes all permits.
    fn busy() -> (Arc<PasswordQueue>, Vec<Permit>) {
        let queue = PasswordQueue::new(CONCURRENT_MAX);
        let permits = (0..CONCURRENT_MAX).map(|_| admitted(&mut start(&queue, FLOOD, "root")).unwrap());
        let permits = permits.collect();
        (queue, permits)
    }

    #[test]
    fn clients_and_users_take_turns() {
        let (queue, mut running) = busy();
        let mut flood: Vec<Check> = (0..200).map(|_| wait(&queue, FLOOD, "root")).collect();
        let mut same_address = wait(&queue, FLOOD, "ada");
        let mut other_address = wait(&queue, OTHER, "root");
        running.pop();
        for check in [&mut flood[0], &mut other_address, &mut same_address] {
            // Ends at once, which admits the next one.
            drop(admitted(check).unwrap());
        }
        assert!(admitted(&mut flood[1]).is_some());
    }

    #[test]
    fn many_ipv6_addresses_of_one_site_share_a_turn() {
        let (queue, mut running) = busy();
        let address = |number| format!("2001:db8:0:{number}::{number}").parse().ok();
        let mut flood: Vec<Check> = (0..200)
            .map(|number| wait(&queue, address(number), "root"))
            .collect();
        let mut other = wait(&queue, OTHER, "root");
        running.pop();
        for check in [&mut flood[0], &mut other] {
            drop(admitted(check).unwrap());
        }
    }

    #[test]
    fn callers_that_have_gone_are_skipped() {
        let (queue, mut running) = busy();
        let gone: Vec<Check> = (0..100).map(|_| wait(&queue, FLOOD, "root")).collect();
        let mut waiting = wait(&queue, FLOOD, "root");
        drop(gone);
        running.pop();
        let permit = admitted(&mut waiting).unwrap();
        // A permit that its caller never saw is passed on, too.
        let unseen = wait(&queue, FLOOD, "root");
        drop(permit);
        drop(unseen);
        running.clear();
        assert_eq!(queue.state.lock().running, 0);
    }

    #[test]
    fn canceled_waiters_do_not_accumulate() {
        let queue = PasswordQueue::new(CONCURRENT_MAX);
        let mut context = std::task::Context::from_waker(std::task::Waker::noop());
        let poll_once = |user: usize| {
            let user = user.to_string();
            std::pin::pin!(queue.acquire(None, &user)).poll(&mut context)
        };
        let polled: Vec<_> = (0..1000).map(poll_once).collect();
        assert_eq!(
            polled.iter().filter(|poll| poll.is_ready()).count(),
            CONCURRENT_MAX
        );
        assert!(queue.state.lock().waiting.keep(&|_| true) <= SWEEP_INTERVAL_MIN + 1);
    }

    #[tokio::test]
    async fn a_long_line_is_congested_until_it_ends() {
        let queue = PasswordQueue::new(1);
        let mut permit = queue.acquire(None, "a").await;
        for _ in 0..CONGESTED_ROUNDS {
            assert!(!queue.is_congested());
            queue.count_check();
            (permit, ()) = tokio::join!(biased; queue.acquire(None, "a"), async move { drop(permit) });
        }
        assert!(queue.is_congested());
        drop(permit);
        assert!(!queue.is_congested());
    }
}
