//! Accounts of calls: limits of their clients, and records for the audit log.
//!
//! Without these options, a call has no [`CallAccount`], which is all that the hot path checks.

use crate::audit::{AuditLog, AuditedCall};
use crate::error::Error;
use crate::options::Options;
use admission::client_identity::ClientIdentity;
use admission::client_limits::{ClientLimiter, LimitedClient, OpenWatches};
use api::methods::{Quota, Rpc};
use api::outcome::Outcome;
use model::pb::etcdserverpb as pb;
use prometheus::Registry;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tonic::{Code, Status};

/// Opens the accounts of calls.
pub(crate) struct Accounting {
    limiter: Option<Arc<ClientLimiter>>,
    audit_log: Option<Arc<AuditLog>>,
}

/// Account of one call.
pub(crate) struct CallAccount {
    method: Rpc,
    client: Option<LimitedClient>,
    /// `None` if the call cannot have a record.
    pub(crate) audited: Option<AuditedCall>,
}

impl Accounting {
    /// Returns `None` if no option needs accounts.
    pub(crate) fn start(options: &Options, registry: &Registry) -> Result<Option<Accounting>, Error> {
        let limiter = ClientLimiter::new(&options.client_limits, registry)?;
        let audit = options.resources.audit.as_ref();
        let audit_log = audit.map(|audit| AuditLog::start(audit, registry)).transpose()?;
        let is_used = limiter.is_some() || audit_log.is_some();
        Ok(is_used.then_some(Accounting { limiter, audit_log }))
    }

    /// Opens the account of a call that has arrived at `now`. `user` is empty without valid credentials.
    pub(crate) fn open(
        &self,
        identity: &Arc<ClientIdentity>,
        method: Rpc,
        user: &str,
        now: Instant,
    ) -> Option<Arc<CallAccount>> {
        let limiter = self.limiter.as_ref();
        let limiter = limiter.filter(|_| method.rules().quota != Quota::None);
        let client = limiter.map(|limiter| limiter.client(identity, user, now));
        let audit_log = self.audit_log.as_ref();
        let audited = audit_log.and_then(|log| AuditedCall::begin(log, identity, method, user));
        let is_used = client.is_some() || audited.is_some();
        is_used.then(|| {
            Arc::new(CallAccount {
                method,
                client,
                audited,
            })
        })
    }

    /// Returns whether a call of `user` would have to wait for the limits of its client.
    pub(crate) fn is_throttled(&self, identity: &ClientIdentity, user: &str) -> bool {
        self.limiter.as_ref().is_some_and(|limiter| {
            let now = tokio::time::Instant::now().into_std();
            limiter.client(identity, user, now).is_throttled(now)
        })
    }

    /// Waits until the records of all earlier calls have been written, but not longer than `timeout`.
    pub(crate) fn flush(&self, timeout: Duration) {
        if let Some(log) = &self.audit_log {
            log.flush(timeout);
        }
    }
}

impl CallAccount {
    /// Checks the limits of the client, and returns how long the call must wait.
    pub(crate) fn admit(&self, now: Instant) -> Result<Duration, Status> {
        match &self.client {
            Some(client) if self.method.rules().quota >= Quota::Requests => client.admit(now),
            _ => Ok(Duration::ZERO),
        }
    }

    /// Counts bytes that were received or sent.
    pub(crate) fn charge(&self, bytes: u64) {
        if let Some(client) = &self.client {
            client.charge(bytes);
        }
    }

    /// Returns the count for the watches of a stream, if the client has limits.
    pub(crate) fn open_watches(&self) -> Option<OpenWatches> {
        self.client.clone().map(OpenWatches::new)
    }

    /// Takes the complete request of a call that has only one, with its gRPC header.
    pub(crate) fn describe(&self, framed: &[u8]) {
        if let Some(audited) = &self.audited {
            audited.describe_framed(framed);
        }
    }

    /// Sets the result of a successful call.
    pub(crate) fn set_result(&self, header: Option<&pb::ResponseHeader>, succeeded: Option<bool>) {
        if let Some(audited) = &self.audited {
            audited.set_result(header.map_or(0, |header| header.revision), succeeded);
        }
    }

    /// Takes the result from the beginning of an encoded response, with its gRPC header.
    pub(crate) fn read_result(&self, framed: &[u8]) {
        if let Some(audited) = &self.audited {
            audited.read_result(framed);
        }
    }

    /// Records the end of the call.
    pub(crate) fn end(&self, code: Code, outcome: Outcome, took: Duration) {
        if let Some(audited) = &self.audited {
            audited.end(code, outcome, took);
        }
    }
}
