//! HTTP/2 connections of clients.
//!
//! One task serves a connection: it reads and writes the socket, and polls all calls. A turn of the task reads what has
//! arrived, runs the calls that can make progress, and sends all responses in one write. Simple unary calls need neither
//! a future nor a body of their own: [`direct_calls`] answers them where their request was read.

mod calls;
mod direct_calls;
mod incoming;
mod keepalive;
mod kv_calls;
mod kv_responses;
mod limits;
mod request;
mod request_body;
mod response;
mod serve;
mod shared_connection;

pub(crate) use request_body::RequestStream;
pub(crate) use serve::serve;
