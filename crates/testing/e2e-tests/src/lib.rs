//! Test support for clusters of real processes, with real sockets, files and signals.
//!
//! Uses the server only as a binary, and third-party clients.

mod browser;
mod cluster;
mod healthy_client;
mod http;
mod ld_preload;
mod member;
mod network;
mod pki;
mod registers;
mod resuming_watch;
mod steady_client;
mod tcp_proxy;
mod watchers;
pub mod wire;
mod writer;

pub use browser::{Browser, Tab};
pub use cluster::{Cluster, Setup, connect};
pub use healthy_client::{HealthyClient, Report};
pub use http::{get, put};
pub use ld_preload::{Clock, DiskFaults, Fault, LdPreload};
pub use member::{Member, Outcome, binary, etcd_binary, reserve_port, server_binary};
pub use network::{Network, inside};
pub use pki::{Authority, Identity};
pub use registers::RegisterWorkload;
pub use resuming_watch::ResumingWatch;
pub use steady_client::{Gaps, SteadyClient};
pub use tcp_proxy::TcpProxy;
pub use watchers::{WatchReport, WatcherConfig, Watchers};
pub use writer::{Acknowledged, Writer};

use std::future::Future;
use std::time::Duration;

/// Returns whether `QUORATE_ALONE` lets tests use the whole machine. A test that depends on it has the attribute
/// `#[needs(exclusive_machine)]`.
pub fn has_exclusive_machine() -> bool {
    std::env::var_os("QUORATE_ALONE").is_some()
}

/// Retries until `attempt` succeeds. Panics with the last error after `within`.
pub async fn eventually<T, F: Future<Output = anyhow::Result<T>>>(
    within: Duration,
    mut attempt: impl FnMut() -> F,
) -> T {
    let deadline = tokio::time::Instant::now() + within;
    let mut last = None;
    loop {
        match tokio::time::timeout_at(deadline, attempt()).await {
            Ok(Ok(value)) => return value,
            Ok(Err(error)) if tokio::time::Instant::now() >= deadline => {
                panic!("no success within {within:?}: {error:#}")
            }
            Ok(Err(error)) => last = Some(error),
            Err(_) => panic!("no response within {within:?}; previous error: {last:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
