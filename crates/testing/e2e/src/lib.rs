//! Test support for clusters of real processes, with real sockets, files and signals.
//!
//! Uses the server only as a binary, and third-party clients.

mod browser;
mod clients;
mod cluster;
mod http;
mod ld_preload;
mod member;
mod network;
mod pki;
mod tcp_proxy;
mod wait;
pub mod wire;

pub use browser::{Browser, Tab};
pub use clients::healthy_client::{HealthyClient, Report};
pub use clients::registers::{Coverage, RegisterWorkload};
pub use clients::resuming_watch::ResumingWatch;
pub use clients::steady_client::{Gaps, SteadyClient};
pub use clients::watchers::{WatchReport, WatcherConfig, Watchers};
pub use clients::writer::{Acknowledged, Writer};
pub use cluster::{Cluster, Setup, connect};
pub use http::{get, put, send};
pub use ld_preload::{Clock, DiskFaults, FatalSync, Fault, LdPreload};
pub use member::{Member, Outcome, binary, etcd_binary, server_binary};
pub use network::{Network, inside};
pub use pki::{Authority, Identity};
pub use tcp_proxy::TcpProxy;
pub use test_support::process::{Process, ReservedPort, reserve_port};
pub use wait::eventually;

/// Returns whether `QUORATE_ALONE` lets tests use the whole machine. A test that depends on it has the attribute
/// `#[needs(exclusive_machine)]`.
pub fn has_exclusive_machine() -> bool {
    std::env::var_os("QUORATE_ALONE").is_some()
}
