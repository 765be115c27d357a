//! Tests the gateway in front of a real single-member node, with generated clients and the `etcd-client` crate.

mod audit;
mod auth;
mod client_limits;
mod cluster;
mod console;
mod direct;
mod discovery;
mod drain;
mod fairness;
mod http;
mod http2;
mod json;
mod kv;
mod lease;
mod limits;
mod maintenance;
mod policy;
mod queue;
mod quorum_loss;
mod rules;
mod secure;
mod support;
mod traces;
mod watch;
mod websocket;
