//! Server side of HTTP/2 (RFC 9113) with HPACK (RFC 7541), made for gRPC. Has no I/O, no clock and no tasks: the caller
//! reads and writes the socket, and tells the time.
//!
//! A unary gRPC call costs no allocation once a connection is warm. Its request is one event with a reference to the
//! message in the caller's read buffer, and its response is appended to the output in one call. All other requests are a
//! sequence of events.
//!
//! ```
//! use http2::{Connection, Event, Options};
//!
//! /// Answers all requests in `input`, and returns the output.
//! fn echo(connection: &mut Connection, mut input: &[u8]) -> Result<Vec<u8>, http2::Error> {
//!     while let Some(event) = connection.next_event(&mut input)? {
//!         match event {
//!             Event::Unary(request) => match request.message() {
//!                 Some(message) => {
//!                     let write = |buffer: &mut Vec<u8>| buffer.extend_from_slice(message);
//!                     connection.respond(request.stream, message.len(), write);
//!                 }
//!                 None => connection.respond_error(request.stream, 13, "invalid message"),
//!             },
//!             Event::Request { stream, .. } => connection.respond_error(stream, 12, "unknown method"),
//!             _ => {}
//!         }
//!     }
//!     let output = connection.output().to_vec();
//!     connection.consume_output(output.len());
//!     Ok(output)
//! }
//!
//! let mut connection = Connection::new(&Options::default());
//! let settings = echo(&mut connection, b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").unwrap();
//! assert_eq!(settings[3], 4);
//! ```
//!
//! Start with [`Connection`]. Its limits are in [`Options`]. `budget` has the one against floods of cheap frames, and
//! `ping_policy` the one for keep-alive pings.
//!
//! # Why not hyper and h2
//!
//! In those libraries, every call has a task, a channel and several body objects, and its headers are decoded each time.
//! That can't be configured away. Here, a header block that is identical to an earlier one isn't decoded again. Any
//! `:authority` is accepted, as in etcd, because etcdctl 3.4 and etcd's 3.5.0 client send invalid ones. HTTP/1 is rare and
//! needs WebSockets, so it stays with hyper, and calls between members use tonic.
//!
//! Compared with hyper, this server saves about a fifth of a member's CPU time for puts and watch events, and a third to a
//! half for gets. The table shows user plus system time per request or event:
//!
//! | load | this server | hyper | saved |
//! | --- | --- | --- | --- |
//! | puts, 1 client | 476 µs | 606 µs | 22% |
//! | puts, 64 clients on 3 connections | 179 µs | 235 µs | 24% |
//! | puts, 1,000 clients on 100 connections | 103 µs | 122 µs | 16% |
//! | gets, 1 client | 166 µs | 258 µs | 36% |
//! | gets, 64 clients on 3 connections | 36 µs | 82 µs | 56% |
//! | gets, 1,000 clients on 100 connections | 38 µs | 67 µs | 44% |
//! | events, 100 watch streams on 10 connections | 10.9 µs | 14.0 µs | 22% |
//!
//! These are medians of three interleaved rounds of etcd 3.7's `benchmark`, against three members in a release build with
//! RocksDB, on loopback without TLS. Puts and gets have values of 256 bytes, and gets are linearizable. The single client
//! calls the leader, and only the leader's time counts. The other rows add up all three members. The machine had two busy
//! cores, and rounds differed by up to 60%, so compare the columns and don't rely on the absolute times.
//!
//! hyper passed each request to the gateway's `Handler`, with windows of 1 MiB per stream and 8 MiB per connection. The
//! savings include the gateway's direct calls, which need this crate's interface. Without them, gets from many clients save
//! about a fifth.
//!
//! The cost is that we have to defend against HTTP/2 attacks ourselves. `connection/tests/attacks.rs` has a test for each
//! known attack.
//!
//! # Conformance
//!
//! If you run h2spec against a member, expect its invalid preface test to fail: HTTP/1 shares the port, so the member sends
//! an HTTP/1 response. Two other tests are flaky, because they send an invalid frame on a stream whose response may already
//! have finished.

mod bandwidth_ping;
mod budget;
mod connection;
mod error;
mod event;
mod fingerprint;
mod frame;
mod head;
mod head_cache;
pub mod hpack;
mod options;
mod output;
mod ping_policy;
mod streams;

pub use connection::Connection;
pub use error::{Error, Reason};
pub use event::{Event, UnaryRequest};
pub use fingerprint::Fingerprint;
pub use frame::PREFACE;
pub use head::{Head, grpc_timeout};
pub use hpack::Known;
pub use options::{Options, UnaryMethods};
pub use streams::StreamId;

/// Maximum length of a frame that the server accepts. The caller's read buffer must have room for it.
pub const FRAME_LEN_MAX: usize = frame::HEADER_LEN + frame::PAYLOAD_MAX;
