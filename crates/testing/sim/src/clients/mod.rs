//! Clients: tasks on their own runtime, which follows true time.

mod admin;
mod alarms;
mod auth;
mod leases;
mod locks;
mod traffic;
mod watchers;

use crate::call::{Call, CallResponse, User, is_definite};
use crate::config::SimConfig;
use crate::oracle::{Checker, PendingCall, Violation, WatchChecker};
use crate::rng::Rng;
use crate::time::Nanos;
use crate::trace::EventTrace;
use crate::transport::{Endpoint, Message, Outbox};
use model::Rejection;
use model::pb::etcdserverpb as pb;
use node::Error;
use parking_lot::Mutex;
use seeded_bugs::SeededBug;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{mpsc, oneshot};

/// State that the clients share with the simulation.
pub struct SharedState {
    /// True time.
    pub now: Nanos,
    /// Checks every response.
    pub checker: Checker,
    /// Trace of this run.
    pub trace: EventTrace,
    /// Outgoing messages.
    pub outbox: Outbox,
    /// Members to which clients send requests.
    pub endpoints: Vec<u64>,
    /// Commands for the simulation.
    pub commands: Vec<ClusterCommand>,
    /// Clients must stop.
    pub stop: bool,
    /// All faults have ended.
    pub healed: bool,
    /// The only member with faults, if the run has one.
    pub faulty_member: Option<u64>,
    /// First violation found.
    pub violation: Option<Violation>,
    /// Checkers of the watches, by number.
    pub watches: BTreeMap<u64, WatchChecker>,
    /// Number of times that a lock was taken.
    pub locks: u64,
    /// Events delivered to watchers.
    pub events: u64,
    waiting: BTreeMap<u64, Waiting>,
    /// Readers of the watches, and the members that serve them.
    streams: BTreeMap<u64, (u64, mpsc::UnboundedSender<pb::WatchResponse>)>,
    next: u64,
}

struct Waiting {
    member: u64,
    pending: PendingCall,
    response: oneshot::Sender<node::Result<CallResponse>>,
}

/// Commands of clients to the simulation.
#[derive(Clone, Debug)]
pub enum ClusterCommand {
    /// Starts a machine for an added member. Contains all members as returned by the cluster.
    Start(u64, Vec<pb::Member>),
    /// The member was removed from the cluster.
    Removed(u64),
}

/// Outcome of a call.
#[derive(Clone, PartialEq, Debug)]
pub enum Outcome {
    /// The request was applied.
    Done(CallResponse),
    /// The request was definitely not applied.
    Rejected(Rejection),
    /// The request may have been applied.
    Unknown,
}

impl SharedState {
    /// Returns the state before the first event.
    pub fn new(outbox: Outbox) -> SharedState {
        SharedState {
            now: 0,
            checker: Checker::default(),
            trace: EventTrace::default(),
            outbox,
            endpoints: Vec::new(),
            commands: Vec::new(),
            stop: false,
            healed: false,
            faulty_member: None,
            violation: None,
            watches: BTreeMap::new(),
            locks: 0,
            events: 0,
            waiting: BTreeMap::new(),
            streams: BTreeMap::new(),
            next: 0,
        }
    }

    /// Adds a line to the trace.
    pub fn record(&mut self, line: &str) {
        self.trace.record(self.now, line);
    }

    /// Keeps the violation if it is the first.
    pub fn check(&mut self, check: Result<(), Violation>) {
        if let Err(violation) = check
            && self.violation.is_none()
        {
            self.record(&format!("VIOLATION {violation}"));
            self.violation = Some(violation);
        }
    }

    /// Checks a response and wakes the client that waits for it.
    pub fn on_response(&mut self, number: u64, response: node::Result<CallResponse>) {
        let Some(Waiting {
            member,
            pending,
            response: to,
        }) = self.waiting.remove(&number)
        else {
            return;
        };
        let check = self.checker.end(&pending, &response, self.now);
        self.record(&format!("#{number} returned {}", summarize(&response)));
        self.check(check);
        if self.faulty_member.is_some_and(|faulty| faulty != member)
            && let Err(error) = &response
            && (!is_definite(error) || *error == Error::Rejected(Rejection::TooManyRequests))
            // A transfer to the faulty member may fail.
            && !matches!(pending.call, Call::MoveLeader(_))
            // A member refuses connections before its first start.
            && pending.began > crate::simulation::STARTED_BY
        {
            self.check(Err(format!(
                "call #{number} failed at the healthy member m{member:x}: {error}"
            )));
        }
        let _ = to.send(response);
    }

    /// Checks a response on a watch and passes it to the reader. `None` ends the stream.
    pub fn on_watch_response(&mut self, number: u64, response: Option<pb::WatchResponse>) {
        let Some(watch) = self.watches.get_mut(&number) else {
            return;
        };
        let Some(response) = response else {
            self.streams.remove(&number);
            return;
        };
        let before = watch.events;
        let check = watch.receive(&response, &self.checker.kv_model);
        self.events += watch.events - before;
        if !response.events.is_empty() {
            let last = watch.next - 1;
            self.checker.observe_revision(last);
        }
        if let Err(violation) = check {
            let violation =
                format!("watch {number}: {violation}\n  watcher: {watch:?}\n  response: {response:?}");
            self.check(Err(violation));
        }
        if let Some((_, stream)) = self.streams.get(&number) {
            let _ = stream.send(response);
        }
    }
}

/// Summarises a response for the trace.
fn summarize(response: &node::Result<CallResponse>) -> String {
    match response {
        Ok(CallResponse::Range(response)) => {
            let revision = response.header.as_ref().map_or(0, |header| header.revision);
            format!("{} of {} keys at {revision}", response.kvs.len(), response.count)
        }
        Ok(CallResponse::Put(response)) => {
            format!(
                "written at {}",
                response.header.as_ref().map_or(0, |header| header.revision)
            )
        }
        Ok(CallResponse::Delete(response)) => format!(
            "{} deleted at {}",
            response.deleted,
            response.header.as_ref().map_or(0, |header| header.revision)
        ),
        Ok(CallResponse::Txn(response)) => format!(
            "{} at {}",
            response.succeeded,
            response.header.as_ref().map_or(0, |header| header.revision)
        ),
        Ok(other) => format!("{other:?}"),
        Err(error) => format!("error: {error}"),
    }
}

/// One client.
pub struct Client {
    /// Name, unique within the run.
    pub name: String,
    /// Source of random numbers.
    pub rng: Rng,
    shared: Arc<Mutex<SharedState>>,
    /// Position of the preferred member, if the client has one.
    pinned: Option<usize>,
    identity: Identity,
}

/// Users on whose behalf a client calls.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Identity {
    /// Anonymous: authentication is off.
    Anonymous,
    /// Always root.
    Root,
    /// A random user for each call, or an anonymous caller.
    Mixed,
}

impl Client {
    /// Calls the preferred or a random member, and waits for the response for a limited time.
    pub async fn call(&mut self, call: Call) -> Outcome {
        let to = {
            let shared = self.shared.lock();
            match self.pinned {
                Some(at) if self.rng.percent(90) => shared.endpoints[at % shared.endpoints.len()],
                _ => *self.rng.pick(&shared.endpoints),
            }
        };
        let outcome = self.call_member(to, call.clone()).await;
        if SeededBug::ClientRetries.is_on() && outcome == Outcome::Unknown {
            let to = *self.rng.pick(&self.shared.lock().endpoints.clone());
            return self.call_member(to, call).await;
        }
        outcome
    }

    /// Calls one member.
    pub async fn call_member(&mut self, to: u64, call: Call) -> Outcome {
        let deadline = Duration::from_millis(self.rng.within(300, 8000));
        let user = self.user();
        let response = {
            let mut shared = self.shared.lock();
            shared.next += 1;
            let number = shared.next;
            let now = shared.now;
            let on_behalf = match self.identity {
                Identity::Mixed => format!(" for {:?}", user.name),
                _ => String::new(),
            };
            shared.record(&format!(
                "#{number} {} calls m{to:x}{on_behalf}: {}",
                self.name,
                show_call(&call)
            ));
            let (sender, response) = oneshot::channel();
            let pending = shared.checker.begin(call.clone(), user.clone(), now);
            shared.waiting.insert(
                number,
                Waiting {
                    member: to,
                    pending,
                    response: sender,
                },
            );
            let message = Message::Call(number, call, user);
            shared
                .outbox
                .put(Endpoint::Clients, Endpoint::Member(to), message);
            response
        };
        match tokio::time::timeout(deadline, response).await {
            Ok(Ok(Ok(done))) => Outcome::Done(done),
            Ok(Ok(Err(error))) => match error {
                Error::Rejected(rejection) if is_definite(&error) => Outcome::Rejected(rejection),
                _ => Outcome::Unknown,
            },
            _ => {
                self.shared.lock().checker.gave_up();
                Outcome::Unknown
            }
        }
    }

    /// Returns the user for the next call: root, an ordinary user, an unknown user, or an anonymous caller.
    ///
    /// Most tokens have the current auth revision, some an older one.
    fn user(&mut self) -> User {
        match self.identity {
            Identity::Anonymous => User::default(),
            Identity::Root => User::root(),
            Identity::Mixed => {
                let mut user = match self.rng.below(20) {
                    0..6 => User::root(),
                    6..18 => User::named(&format!("u{}", self.rng.below(auth::USERS))),
                    18 => User::named("stranger"),
                    _ => return User::default(),
                };
                if self.rng.percent(15) {
                    let newest = self.shared.lock().checker.auth.current().revision;
                    user.revision = newest.saturating_sub(self.rng.below(3)).max(1);
                }
                user
            }
        }
    }

    /// Sleeps for a random time within the bounds.
    pub async fn sleep(&mut self, low_ms: u64, high_ms: u64) {
        let time = self.rng.within(low_ms, high_ms.max(low_ms));
        tokio::time::sleep(Duration::from_millis(time)).await;
    }

    /// Returns whether the client must stop.
    pub fn is_over(&self) -> bool {
        self.shared.lock().stop
    }

    /// Returns the members with an active NOSPACE alarm.
    pub fn alarms(&self) -> Vec<u64> {
        self.shared.lock().checker.auth.members_without_space().collect()
    }

    /// Returns whether all faults have ended.
    pub fn is_healed(&self) -> bool {
        self.shared.lock().healed
    }

    /// Returns true time.
    pub fn now(&self) -> Nanos {
        self.shared.lock().now
    }

    /// Returns a value that no client has written before.
    pub fn fresh_value(&mut self) -> bytes::Bytes {
        let mut shared = self.shared.lock();
        shared.next += 1;
        format!("{}.{}", self.name, shared.next).into()
    }
}

fn show_call(call: &Call) -> String {
    match call {
        Call::Put(put) if put.lease != 0 => {
            format!("put {:?} = {:?} on lease {:x}", put.key, put.value, put.lease)
        }
        Call::Put(put) => format!("put {:?} = {:?}", put.key, put.value),
        Call::Range(range) => format!(
            "range {:?}..{:?} at {}{}",
            range.key,
            range.range_end,
            range.revision,
            if range.serializable { " serializable" } else { "" }
        ),
        Call::Delete(delete) => format!("delete {:?}..{:?}", delete.key, delete.range_end),
        other => {
            let text = format!("{other:?}");
            text.chars().take(160).collect()
        }
    }
}

/// All clients of a run, with their runtime.
pub struct Clients {
    runtime: Runtime,
    at: Nanos,
    shared: Arc<Mutex<SharedState>>,
    identity: Identity,
}

/// Returns the user for clients whose calls must not be rejected.
fn identity(config: &SimConfig) -> Identity {
    match config.users {
        true => Identity::Root,
        false => Identity::Anonymous,
    }
}

impl Clients {
    /// Starts all clients.
    pub fn start(
        shared: Arc<Mutex<SharedState>>,
        config: &SimConfig,
        rng: &mut Rng,
    ) -> std::io::Result<Clients> {
        let runtime = Builder::new_current_thread()
            .enable_time()
            .start_paused(true)
            .build()?;
        let mut number = 0;
        let identity = identity(config);
        let mut client = |name: &str| {
            number += 1;
            Client {
                name: format!("{name}{number}"),
                rng: rng.fork(number),
                shared: shared.clone(),
                pinned: (number % 3 != 0).then_some(number as usize),
                identity,
            }
        };
        let mixed = |client: Client| match config.users {
            true => Client {
                identity: Identity::Mixed,
                ..client
            },
            false => client,
        };
        for _ in 0..config.clients {
            runtime.spawn(traffic::run(mixed(client("c")), config.clone()));
        }
        if config.users {
            runtime.spawn(auth::run(client("r"), config.clone()));
        }
        if config.alarms {
            runtime.spawn(alarms::run(client("n")));
        }
        for _ in 0..config.watchers {
            runtime.spawn(watchers::run(client("w"), config.clone()));
        }
        for _ in 0..config.lease_clients {
            runtime.spawn(leases::run(mixed(client("l"))));
        }
        for _ in 0..config.lock_clients {
            runtime.spawn(locks::run(client("k")));
        }
        if config.compactor {
            runtime.spawn(traffic::compact(client("z")));
        }
        if config.faults.members || config.faults.transfer {
            runtime.spawn(admin::run(client("a"), config.clone()));
        }
        Ok(Clients {
            runtime,
            at: 0,
            shared,
            identity,
        })
    }

    /// Starts the client that must complete a write after all faults have ended. The receiver gets the time that it
    /// took.
    pub fn check_liveness(&self, rng: Rng) -> oneshot::Receiver<Nanos> {
        let (sender, receiver) = oneshot::channel();
        let client = Client {
            name: "life".to_owned(),
            rng,
            shared: self.shared.clone(),
            pinned: None,
            identity: self.identity,
        };
        self.runtime.spawn(traffic::check_liveness(client, sender));
        receiver
    }

    /// Advances the clients' runtime to `now` and runs its ready tasks.
    pub fn run_ready(&mut self, now: Nanos) {
        let ahead = Duration::from_nanos(now.saturating_sub(self.at));
        self.at = now;
        self.runtime.block_on(async {
            if !ahead.is_zero() {
                tokio::time::advance(ahead).await;
            }
            tokio::task::yield_now().await;
        });
    }
}

impl SharedState {
    /// Returns the member that serves a watch, or `None` if the watch has no reader.
    pub fn serving(&self, number: u64) -> Option<u64> {
        self.streams.get(&number).map(|(member, _)| *member)
    }
}
