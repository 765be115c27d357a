//! The traits that the owner of the transport implements: they receive what other members send.

pub(crate) mod etcd;
pub(crate) mod inbox;
