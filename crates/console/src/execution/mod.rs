//! Runs a query in slices, within the limits of its host on memory and time.
//!
//! If each query had to enforce the limits itself, the next one to be written would forget them. A query is therefore a
//! future that can only get data from `reader`. The host polls that future once per slice, with a fresh view and the
//! current permissions. The host is either a member or `quoratectl console`, which reads through etcd's API. On a member,
//! all queries share one low-priority thread, and users take turns.

pub(crate) mod budget;
pub(crate) mod query;
pub(crate) mod reader;
pub(crate) mod source;
