//! A model of a data directory on which etcd and Quorate take turns, with a crash after each disk operation.

mod crash;
mod etcd;
mod histories;
mod quorate;
mod refusals;
mod staging;
mod world;
