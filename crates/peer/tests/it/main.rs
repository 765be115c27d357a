//! Tests of members that exchange messages within one process.

mod direct;
mod http;
mod liveness;
mod messages;
mod rafthttp;
mod rejections;
mod releases;
mod requests;
mod silence;
mod snapshots;
mod util;
