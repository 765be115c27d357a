//! Clients: tasks on their own runtime, which follows true time.

mod admin;
mod alarms;
mod auth;
mod client;
mod leases;
mod lock_service;
mod locks;
mod shared;
mod sites;
mod traffic;
mod watchers;

use crate::config::SimConfig;
use crate::plot::{Plot, Stress};
use crate::world::rng::Rng;
use crate::world::time::Nanos;
use client::{Client, Identity};
use parking_lot::Mutex;
pub(crate) use shared::{ClusterCommand, SharedState};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

/// All clients of a run, with their runtime.
pub(crate) struct Clients {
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
    pub(crate) fn start(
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
        let holders = Arc::default();
        for _ in 0..config.lock_clients {
            match config.plot {
                Plot::Stress(Stress::LockRetries) => {
                    runtime.spawn(lock_service::run(client("k"), Arc::clone(&holders)))
                }
                _ => runtime.spawn(locks::run(client("k"))),
            };
        }
        if config.compactor {
            runtime.spawn(traffic::compact(client("z")));
        }
        if config.faults.members || config.faults.transfer {
            runtime.spawn(admin::run(client("a"), config.clone()));
        }
        if config.replicas > 0 && !config.is_scenario() {
            runtime.spawn(sites::run(client("s"), config.clone()));
        }
        let at = shared.lock().now;
        Ok(Clients {
            runtime,
            at,
            shared,
            identity,
        })
    }

    /// Starts the client that must complete a write after all faults have ended. The receiver gets the time that it
    /// took.
    pub(crate) fn check_liveness(&self, rng: Rng) -> oneshot::Receiver<Nanos> {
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
    pub(crate) fn run_ready(&mut self, now: Nanos) {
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
