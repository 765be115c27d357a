//! etcd's client API in front of a [`node::Handle`]: gRPC, the JSON gateway and the other HTTP endpoints, on any number
//! of listeners. Start with [`serve()`]. [`serve_service()`] puts the same transport in front of another service.
//!
//! The gateway knows neither Raft nor storage. A handler translates a request to one or two calls of the node. The rest
//! of this crate decides whether a request may reach its handler, and limits what it can cost.
//!
//! # Layers
//!
//! A request passes these directories from top to bottom:
//!
//! | directory | job | knows |
//! | --- | --- | --- |
//! | `transport` | accepts connections, speaks HTTP/1 and HTTP/2, limits frames and bodies | no node |
//! | `http`, `json` | answer requests that are not gRPC; convert JSON to a gRPC call | calls |
//! | `call` | admits, authorizes, measures and records each call | services |
//! | `services` | one handler for each method | the node |
//!
//! Imports run one way. The transport passes requests to a trait, which `route.rs` implements, so it imports none of the
//! others. `messages` has the bodies that calls and services exchange, and `shared` the state that both need. Limits
//! are in the crate [`admission`], records in [`audit`], and the member's status, problems and events in [`monitor`].
//!
//! Each connection belongs to one of a few threads, each with its own runtime ([`Options::rpc_threads`]). Its calls stay
//! on that thread, so they rarely wait for a lock.
//!
//! # Three paths
//!
//! ```text
//! small get, put, txn ──────────▶ call/kv_calls.rs ─▶ admit ───────────────────────────────────▶ node
//! other gRPC calls ─────────────▶ call/rpc.rs ──────▶ admit ─▶ receive ─▶ authorize ─▶ handler ─▶ node
//! JSON, WebSocket ─▶ to protobuf ─▶ call/rpc.rs
//! ```
//!
//! A future for each call would cost more than reading a key. So the task of a connection answers small requests for keys
//! itself, where it has read them. This is the direct path. A client chooses the path by how it sends its bytes, so a
//! check that one path lacks protects nothing. All paths therefore call one function, in `call/admit.rs`.
//!
//! # One table
//!
//! [`api::methods`] has a row for each method, with its keys, permission, recheck, memory, quota, audit type and effect, its
//! treatment by proxies, by members without a quorum and by learners, and its JSON paths. A method without a row, or a row
//! without all columns, does not compile. Take the first columns of `Observe`, which streams the leaders of an election:
//!
//! ```text
//! kind          keys   permission  recheck    memory    quota     audit  effect  namespace
//! Subscription  Queue  Keys        Responses  Streamed  Requests  Read   None    Prefixed
//! ```
//!
//! 1. `Requests`: the call counts for its client's requests per second.
//! 2. `Queue`, `Keys`: its user must be allowed to read the keys below the election's name. The node checks keys in the
//!    same step that reads them. For `User` and `Root`, `call/authorize.rs` rejects a caller before the handler runs.
//! 3. `Responses`: the stream can last for days. If users or roles have changed, `call/recheck.rs` checks the permission
//!    again before the next response. The handler has no code for this.
//! 4. `Streamed`: each response is charged to its connection until it has been sent.
//!
//! To add a method, add it to proto/, give it a row, and call its handler in `services/mod.rs`. The tests in
//! `tests/it/table.rs` then try it on every path.
//!
//! # Memory
//!
//! A request of 1 KB can ask for gigabytes, and a client can stop reading. So requests are charged while they arrive,
//! values while they are read from the store, and responses until they have been sent. If the account runs short, the
//! client that holds most loses a stalled connection, or a call fails with `too many requests`.
//!
//! # Outcomes
//!
//! That error asks the client to repeat its request, which is wrong after a write has been applied. So each call has an
//! [`Outcome`](api::outcome::Outcome):
//!
//! ```text
//! not applied ─▶ passed to the node ─▶ unknown ─┬─▶ applied       the node has responded
//!                                               ├─▶ not applied   the node has rejected it
//!                                               └─▶ unknown       timeout, cancellation, shutdown
//! ```
//!
//! The error and the audit record both derive from it. Suppose that a delete returns 20 MB of previous values, and only
//! 16 MB are free. The keys are deleted on all members. The client gets `request was applied, but its response is too
//! large`, and the record says `applied`.

pub mod audit;
mod backpressure;
mod call;
mod error;
mod http;
mod json;
mod messages;
mod options;
mod route;
mod serve;
mod serve_service;
mod services;
mod shared;
mod socket;
mod status;
mod transport;

pub use admission::client_limits;
pub use console::Descriptors;
pub use console::pb::MemberStatus;
pub use error::Error;
pub use http::content_encoding::encode_page;
#[cfg(feature = "console")]
pub use import::key_file::enable_import_previews;
pub use json::requests as json_requests;
pub use monitor::lone_member_warning;
pub use options::{
    Backup, HealthSource, ObservationSource, Options, Resources, SnapshotWriter, StatusExchange,
    StatusSource, WriteBackup,
};
pub use serve::serve;
pub use serve_service::serve_service;
pub use socket::{Accept, AllowedProtocols, Listener, Secure, Socket, Stream, TlsConnection};
pub use status::rejected;
pub use telemetry::rejections::Rejections;
pub use transport::content_type::is_call;
pub use transport::preface_timeout::PrefaceTimeout;
