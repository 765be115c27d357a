//! Choice among the endpoints of a cluster, and retries.
//!
//! All calls go to one endpoint until that fails. A failure need not be an error: the kernel of a frozen process still
//! accepts connections, and a member without a leader lets requests wait. So an endpoint that has not responded for a
//! moment is probed: before a write, which cannot be taken back, and during a read, which can be sent elsewhere.

use super::failure::{is_broken, is_unprocessed, is_wrong_endpoint};
use super::link::{Health, Link};
use crate::{Error, Options, Result, Unreachable};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;
use tonic::{Code, Status};

/// Attempts of one request. There is a pause after each round of the endpoints, as in etcd's client.
const ATTEMPTS_MAX: usize = 100;
const PAUSE: Duration = Duration::from_millis(25);
/// Time after which the next endpoint is tried in parallel (RFC 8305, "Happy Eyeballs").
pub(crate) const HEAD_START: Duration = Duration::from_millis(250);

/// Whether a request may be sent again after a failure that leaves its outcome unknown.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Retry {
    /// Always: the request is idempotent.
    Idempotent,
    /// Only if it was not sent, or the server has refused it without processing it.
    Unsent,
}

/// The endpoints of a cluster, and the one in use. Each has data of type `T`.
pub struct Failover<T> {
    /// Never empty. The first one is in use, and the others follow in the order in which they are tried.
    links: RwLock<Vec<Arc<Link<T>>>>,
    /// Whether a failure was logged, and no call has succeeded since.
    is_failing: AtomicBool,
}

impl<T> Failover<T> {
    /// Prepares the connections, which the first request opens. `data` is called with each address.
    pub fn new(addresses: &[String], options: &Options, data: impl Fn(&str) -> Result<T>) -> Result<Self> {
        let failover = Failover {
            links: RwLock::default(),
            is_failing: AtomicBool::new(false),
        };
        match failover.set_addresses(addresses, options, data)? {
            true => Ok(failover),
            false => Err(Error::Endpoint {
                endpoint: String::new(),
                reason: "no endpoint given".into(),
            }),
        }
    }

    /// For a user of [`Link::direct`].
    pub(crate) fn with_direct_probes(self) -> Self {
        self.read().iter().for_each(|link| link.probe_directly());
        self
    }

    /// Replaces the endpoints, unless there are none. Keeps the connections to those that remain, and the one in use.
    /// Returns whether anything changed.
    pub fn set_addresses(
        &self,
        addresses: &[String],
        options: &Options,
        data: impl Fn(&str) -> Result<T>,
    ) -> Result<bool> {
        let old = self.read().clone();
        let mut links = old.clone();
        links.retain(|link| addresses.iter().any(|address| address.trim() == link.address()));
        let kept = links.len();
        for address in addresses.iter().map(|address| address.trim()) {
            if !links.iter().any(|link| link.address() == address) {
                links.push(Arc::new(Link::new(address, options, data(address)?)?));
            }
        }
        let is_changed = !links.is_empty() && (kept, kept) != (old.len(), links.len());
        if is_changed {
            *self.write() = links;
        }
        Ok(is_changed)
    }

    /// Returns the addresses of the endpoints, beginning with the one in use.
    pub fn addresses(&self) -> Vec<String> {
        self.read().iter().map(|link| link.address().to_owned()).collect()
    }

    /// Returns the endpoint in use.
    pub fn current(&self) -> Arc<Link<T>> {
        Arc::clone(&self.read()[0])
    }

    /// Uses another endpoint for the next requests, because this one has failed.
    pub fn skip(&self, failed: &Arc<Link<T>>) {
        failed.forget_health();
        let mut links = self.write();
        // Another request may have switched already.
        if Arc::ptr_eq(&links[0], failed) {
            links.rotate_left(1);
        }
    }

    /// Sends a request to an endpoint that works. Repeats it at others where that is safe.
    pub async fn call<A, F>(&self, retry: Retry, attempt: impl Fn(Arc<Link<T>>) -> F) -> Result<A, Status>
    where
        F: Future<Output = Result<A, Status>>,
    {
        let (mut attempts, mut timeout) = (0, HEAD_START);
        loop {
            let endpoints = self.len();
            let mut link = self.current();
            if retry == Retry::Unsent && endpoints > 1 && link.health() != Some(Health::Works) {
                Box::pin(self.replace(&link, HEAD_START)).await;
                link = self.current();
            }
            let may_move = retry == Retry::Idempotent && endpoints > 1;
            let result = tokio::select! {
                biased;
                result = attempt(Arc::clone(&link)) => result,
                () = self.replaced(&link, timeout), if may_move => {
                    // A request that slows down every member must complete somewhere.
                    timeout *= 2;
                    continue;
                }
            };
            let status = match result {
                Ok(response) => {
                    if endpoints > 1 {
                        link.record(Health::Works);
                    }
                    self.report_success(&link);
                    return Ok(response);
                }
                Err(status) => status,
            };
            let attempts_max = match is_wrong_endpoint(&status) {
                true => endpoints,
                false if status.code() == Code::Unavailable || is_broken(&status) => ATTEMPTS_MAX,
                false => return Err(status),
            };
            self.report(&link, status.message());
            // Also if the request is not repeated: the next one should not reach this endpoint again.
            self.skip(&link);
            attempts += 1;
            let is_safe = retry == Retry::Idempotent || is_unprocessed(&status) || is_wrong_endpoint(&status);
            if !is_safe || attempts >= attempts_max {
                return Err(status);
            }
            if attempts % endpoints == 0 {
                tokio::time::sleep(PAUSE).await;
            }
        }
    }

    /// Waits until `link` does not work while another endpoint does, which is then in use. The endpoint is probed at
    /// intervals of `timeout`, and has as much time to respond.
    pub async fn replaced(&self, link: &Arc<Link<T>>, timeout: Duration) {
        loop {
            tokio::time::sleep(timeout).await;
            // Boxed, because most callers never get here.
            if Box::pin(self.replace(link, timeout)).await {
                return;
            }
        }
    }

    /// Uses another endpoint if the present one has no leader, and another one has. Returns whether that happened.
    pub(crate) async fn find_leader(&self) -> bool {
        let link = self.current();
        // Its last response did not need a leader.
        link.forget_health();
        self.replace(&link, HEAD_START).await
    }

    /// Uses a better endpoint than `link`, if there is one. Returns whether there is.
    async fn replace(&self, link: &Arc<Link<T>>, head_start: Duration) -> bool {
        let mut links = self.read().clone();
        links.retain(|other| !Arc::ptr_eq(other, link));
        if links.is_empty() {
            return false;
        }
        links.insert(0, Arc::clone(link));
        let connection = link.connection();
        let probe = |number: usize| {
            let link = &links[number];
            async move { Some(link.probe().await).filter(|health| *health != Health::Works) }
        };
        let (winner, failures) = race(links.len(), head_start, head_start * 3, probe).await;
        // Without a quorum, an endpoint that responds still serves its status and serializable reads.
        let limited = || failures.iter().position(|found| *found == Some(Health::Limited));
        let Some(best @ 1..) = winner.or_else(limited) else {
            return false;
        };
        if failures[0].is_none() {
            link.reconnect(connection);
        }
        self.report(link, "it does not respond, or has no leader");
        self.select(&links[best]);
        true
    }

    /// Connects to an endpoint that works, or else to one that accepts a connection.
    pub(crate) async fn connect(&self) -> Result<()> {
        let links = self.read().clone();
        let open = |number: usize| {
            let link = &links[number];
            async move { link.dialer.open_ahead().await.err() }
        };
        // Each attempt has its own timeout.
        let (winner, reasons) = race(links.len(), HEAD_START, Duration::MAX, open).await;
        let Some(winner) = winner else {
            let failures = links.iter().zip(reasons).map(|(link, reason)| Unreachable {
                endpoint: link.address().to_owned(),
                reason: reason.unwrap_or_default(),
            });
            return Err(Error::Unreachable(failures.collect()));
        };
        self.select(&links[winner]);
        self.replace(&links[winner], HEAD_START).await;
        Ok(())
    }

    /// Returns the number of endpoints.
    pub(crate) fn len(&self) -> usize {
        self.read().len()
    }

    /// Logs the end of an outage.
    pub(crate) fn report_success(&self, link: &Link<T>) {
        if self.is_failing.load(Ordering::Relaxed) && self.is_failing.swap(false, Ordering::Relaxed) {
            tracing::info!(target: "quorate_client", endpoint = link.address(), "reconnected to the cluster");
        }
    }

    /// Logs the first failure of an outage.
    pub(crate) fn report(&self, link: &Link<T>, cause: &str) {
        if !self.is_failing.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                target: "quorate_client",
                endpoint = link.address(),
                cause,
                "an endpoint of the cluster has failed"
            );
        }
    }

    fn select(&self, chosen: &Arc<Link<T>>) {
        let mut links = self.write();
        let position = links.iter().position(|link| Arc::ptr_eq(link, chosen));
        links.rotate_left(position.unwrap_or(0));
    }

    fn read(&self) -> RwLockReadGuard<'_, Vec<Arc<Link<T>>>> {
        self.links.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Vec<Arc<Link<T>>>> {
        self.links.write().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs `count` attempts, each of which returns its failure. The next one begins after a failure or after `head_start`,
/// and the race ends `limit` after the last change. Returns the first attempt that succeeds, and the failures so far.
async fn race<E, F: Future<Output = Option<E>>>(
    count: usize,
    head_start: Duration,
    limit: Duration,
    attempt: impl Fn(usize) -> F,
) -> (Option<usize>, Vec<Option<E>>) {
    let mut failures: Vec<_> = (0..count).map(|_| None).collect();
    let mut running = FuturesUnordered::new();
    for number in 0.. {
        if number < count {
            let attempt = attempt(number);
            running.push(async move { (number, attempt.await) });
        }
        let is_last = number + 1 >= count;
        match tokio::time::timeout(if is_last { limit } else { head_start }, running.next()).await {
            Ok(Some((winner, None))) => return (Some(winner), failures),
            Ok(Some((loser, failure))) => failures[loser] = failure,
            Err(_) if !is_last => {}
            Ok(None) | Err(_) => break,
        }
    }
    (None, failures)
}
