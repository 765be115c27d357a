//! HTTP/2 connections of clients.
//!
//! One task serves a connection: it reads and writes the socket, and polls all calls. A turn of the task reads what has
//! arrived, runs the calls that can make progress, and sends all responses in one write. Simple unary calls need neither
//! a future nor a body of their own: [`direct_calls`] answers them where their request was read.
//!
//! Unlike a timer or Nagle's algorithm, batching by turns adds no delay.

mod calls;
mod delayed_ping;
pub(crate) mod direct_calls;
mod incoming;
mod keepalive;
mod limits;
pub(crate) mod request;
pub(crate) mod request_body;
mod request_end;
mod response;
pub(super) mod serve;
mod shared_connection;
