//! Tests of nodes through the interface for the gateway and peers: a single node, and clusters in one process.

mod abandoned;
mod attribution;
mod cluster;
mod net;
mod pending_calls;
mod purge;
mod quotas;
mod scenarios;
mod single;
mod slow_store;
mod traces;
