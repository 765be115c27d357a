//! Watches one member: its status, its problems, and the recent past of its cluster. Start with `Monitor`.
//!
//! The monitor only observes. No request waits for it, and none of its failures stops the member. The gateway creates it,
//! and translates the console's requests to its methods.
//!
//! ```text
//! node: state, findings, events ─┐                 ┌─▶ status, health ─▶ other members
//! metrics, memory, disk ─────────┤                 ├─▶ overview ─▶ console, `quoratectl top`
//! rejections ────────────────────┼──▶  Monitor  ───┼─▶ metric `quorate_problem`
//! other members, every 10 s ─────┘                 └─▶ `member/events`, `member/authors`
//! ```
//!
//! This crate has the clocks and the I/O. Its module `recent` keeps the past in bounded memory, and `console` turns the
//! reports of all members into problems and advice.
//!
//! # Events
//!
//! Each member has its own queue of typed events (`model::MemberEvent`), which outlasts a restart for a repair. The monitor
//! empties it every second. The other members get these events with the status.
//!
//! Only administrators may see events about rejected clients. Those events never enter a status. Members
//! ask each other for them with a separate call.

mod client_certificates;
mod client_metrics;
mod files;
mod gauges;
mod health;
mod monitor;
pub mod recent;
mod recorded;
mod recording;
mod services;
mod status;
mod system;
mod upgrade;

pub use {
    crate::recent::Audience,
    client_certificates::{CertificateUse, ClientCertificates},
    health::alone::lone_member_warning,
    monitor::{Frontend, Monitor, Options, Peers},
    recording::{Recording, save_last_events},
    system::{disk, time_ms},
};
