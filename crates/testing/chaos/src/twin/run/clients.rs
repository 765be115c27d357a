//! Applications. Each writes, reads, watches and holds a lease, with few requests.
//!
//! One with a single address is patient, but never repeats a request and never resumes its watch. One with several
//! addresses moves to the next after an error.

use super::protocol::{Connection, Protocol, address, within};
use crate::twin::outcome::{ClientOutcome, Session};
use crate::twin::schedule::step::ClusterName;
use crate::verdicts::{self, Verdict, Verdicts};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The key that all clients watch.
pub(super) const WATCHED: &str = "watched";
/// The prefix of the keys that must not get lost.
pub(super) const WRITTEN: &str = "written/";
pub(super) const PAUSE: Duration = Duration::from_millis(500);
/// Longer than the timeout of a server, and than any stall.
const PATIENCE_SECONDS: u64 = 40;
/// Far from the durations of most stalls, so that chance does not decide whether a lease survives.
const LEASE_SECONDS: i64 = 9;

pub(super) struct Write {
    pub cluster: ClusterName,
    pub key: String,
    /// The machine that has acknowledged it, if the client has only one.
    pub machine: Option<usize>,
    /// The operator has accepted its loss.
    pub is_waived: bool,
}

/// The acknowledged writes of all applications.
#[derive(Default)]
pub(super) struct Acknowledged {
    pub writes: RefCell<Vec<Write>>,
    pub waived: Cell<Option<ClusterName>>,
    verdicts: RefCell<Verdicts>,
    pub false_verdicts: RefCell<BTreeMap<ClusterName, String>>,
}

pub(super) struct Application {
    pub name: String,
    pub cluster: ClusterName,
    /// The only machine that it uses. Without one, it uses all of the cluster.
    pub machine: Option<usize>,
    pub protocol: Protocol,
    pub connections: RefCell<Vec<Connection>>,
    pub outcome: RefCell<ClientOutcome>,
    pub has_event: Cell<bool>,
    /// The start of the request in flight.
    pub waits_since: Cell<Option<Instant>>,
}

impl Application {
    /// Begins when a member serves, and never ends.
    pub(super) async fn run(self: Rc<Self>, acknowledged: Rc<Acknowledged>) {
        let mut turn = 0;
        while within(2, self.connection(turn).await.get(WATCHED)).await.is_err() {
            turn += 1;
            sleep(PAUSE / 2).await;
        }
        let fleet = async {
            if self.machine.is_none() && matches!(self.protocol, Protocol::Grpc) {
                super::fleet::run(&self, &acknowledged).await;
            }
        };
        tokio::join!(
            fleet,
            self.request(&acknowledged),
            self.watch(),
            self.sample_verdicts(&acknowledged),
            self.hold_lease(&acknowledged)
        );
    }

    /// Notes that the application is being ended.
    pub(super) fn interrupt(&self) {
        let is_waiting = self
            .waits_since
            .take()
            .is_some_and(|since| since.elapsed() > PAUSE);
        self.outcome.borrow_mut().is_waiting |= is_waiting;
    }

    pub(super) async fn connection(&self, turn: usize) -> Connection {
        while self.connections.borrow().is_empty() {
            sleep(PAUSE).await;
        }
        let connections = self.connections.borrow();
        connections[turn % connections.len()].clone()
    }

    /// Makes a call. `turn` selects the address, and stays at one that works.
    async fn call<T>(
        &self,
        turn: &mut usize,
        call: impl AsyncFn(Connection) -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let attempts = async {
            loop {
                let attempt = call(self.connection(*turn).await);
                if self.machine.is_some() {
                    return attempt.await;
                }
                if let Ok(response) = within(2, attempt).await {
                    return Ok(response);
                }
                *turn += 1;
                sleep(PAUSE / 2).await;
            }
        };
        within(PATIENCE_SECONDS, attempts).await
    }

    async fn request(&self, acknowledged: &Acknowledged) {
        let mut turn = 0;
        for number in 0..u64::MAX {
            let key = format!("{WRITTEN}{}/{}/{}", self.cluster.0, self.name, number / 2);
            let is_write = number % 2 == 0;
            let is_waived = || acknowledged.waived.get() == Some(self.cluster);
            let was_waived = is_waived();
            self.waits_since.set(Some(Instant::now()));
            let request = async |connection: Connection| match is_write {
                true => connection.put(&key).await,
                false => connection.get(&key).await,
            };
            let result = self.call(&mut turn, request).await;
            self.waits_since.set(None);
            if is_write && let Some(member) = self.sampled_member() {
                acknowledged
                    .verdicts
                    .borrow_mut()
                    .note_write(member, result.is_ok(), uptime());
            }
            if is_write && result.is_ok() {
                acknowledged.writes.borrow_mut().push(Write {
                    cluster: self.cluster,
                    key,
                    machine: self.machine,
                    is_waived: was_waived || is_waived(),
                });
            }
            match (result, &mut *self.outcome.borrow_mut()) {
                (Ok(()), outcome) => outcome.succeeded += 1,
                (Err(error), outcome) => {
                    outcome.failed += 1;
                    outcome.errors.insert(error.to_string());
                }
            }
            sleep(PAUSE).await;
        }
    }

    /// Returns the only address of a JSON client. Each member has one such client.
    fn sampled_member(&self) -> Option<std::net::SocketAddr> {
        match (self.machine, self.connections.borrow().first()) {
            (Some(_), Some(Connection::Json { host })) => Some(address(host)),
            _ => None,
        }
    }

    async fn sample_verdicts(&self, acknowledged: &Acknowledged) {
        let Some(member) = self.sampled_member() else {
            return;
        };
        acknowledged.verdicts.borrow_mut().forget(member);
        loop {
            let verdict = Verdict::ask(member).await;
            if let Err(error) = acknowledged
                .verdicts
                .borrow_mut()
                .note_verdict(member, verdict, uptime())
            {
                acknowledged
                    .false_verdicts
                    .borrow_mut()
                    .insert(self.cluster, error.to_string());
            }
            sleep(verdicts::INTERVAL).await;
        }
    }

    async fn watch(&self) {
        let notify = |has_event| {
            self.outcome.borrow_mut().watch = Session::Alive;
            self.has_event.set(has_event);
        };
        for turn in 0.. {
            let Err(error) = self.connection(turn).await.watch(WATCHED, notify).await;
            if self.machine.is_some() {
                self.outcome.borrow_mut().watch = Session::Ended(error.to_string());
                return;
            }
            sleep(PAUSE).await;
        }
    }

    pub(super) async fn grant(&self, turn: &mut usize, acknowledged: &Acknowledged) -> i64 {
        loop {
            match self
                .call(turn, async |connection| connection.grant(LEASE_SECONDS).await)
                .await
            {
                // Chance would decide whether a lease from that time is in the backup.
                Ok(lease) if acknowledged.waived.get() != Some(self.cluster) => break lease,
                _ => sleep(PAUSE).await,
            }
        }
    }

    async fn hold_lease(&self, acknowledged: &Acknowledged) {
        let mut turn = 0;
        let lease = self.grant(&mut turn, acknowledged).await;
        loop {
            self.outcome.borrow_mut().lease = Session::Unknown;
            match self
                .call(&mut turn, async |connection| connection.renew(lease).await)
                .await
            {
                Ok(true) => self.outcome.borrow_mut().lease = Session::Alive,
                Ok(false) => break,
                Err(_) => {}
            }
            sleep(3 * PAUSE).await;
        }
        self.outcome.borrow_mut().lease = Session::Ended("the lease is gone".to_owned());
    }
}

fn uptime() -> Duration {
    Duration::from_secs(rustix::time::clock_gettime(rustix::time::ClockId::Monotonic).tv_sec as u64)
}
