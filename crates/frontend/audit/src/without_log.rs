//! Takes the place of the log in builds without that feature. Its types have no values.

use crate::{Error, KvRequest, Options};
use admission::client_identity::ClientIdentity;
use api::methods::Method;
use api::outcome::Outcome;
use model::pb::etcdserverpb::WatchCreateRequest;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

pub enum AuditLog {}

pub enum AuditedCall {}

impl AuditLog {
    pub fn start(_: &Options, _: &prometheus::Registry) -> Result<Arc<AuditLog>, Error> {
        Err(Error::Thread(io::Error::other(
            "this build lacks the feature `audit`",
        )))
    }

    pub fn flush(&self, _: Duration) {}
}

impl AuditedCall {
    pub fn begin(log: &Arc<AuditLog>, _: &Arc<ClientIdentity>, _: Method, _: &str) -> Option<AuditedCall> {
        match **log {}
    }

    pub fn set_names(&self, _: &'static str, _: &'static str) {}

    pub fn describe_kv(&self, _: KvRequest<'_>) {}

    pub fn describe_framed(&self, _: &[u8]) {}

    pub fn set_result(&self, _: i64, _: Option<bool>) {}

    pub fn read_result(&self, _: &[u8]) {}

    pub fn record_watch(&self, _: &WatchCreateRequest, _: Option<&str>, _: Code) {}

    pub fn end(&self, _: Code, _: Outcome, _: Duration) {}
}
