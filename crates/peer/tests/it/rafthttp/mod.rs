//! Tests of the codec, and of members within one process that regard each other as etcd.

mod codec;
mod guard;
mod headers;
mod members;
mod read_context;
mod requests;
mod snapshots;
mod util;
