//! Counts calls by the version of their client.

use crate::shared::metrics::VersionCounters;
use crate::shared::rpc_thread::RpcThread;
use crate::status::rejected;
use api::methods::{Kind, Rpc};
use model::Rejection;
use std::sync::OnceLock;
use tonic::Status;

/// Counters for the client version that the connection's first call sent. A client does not change its version.
#[derive(Clone, Default)]
pub(crate) struct ClientVersion(OnceLock<(Option<Box<[u8]>>, VersionCounters)>);

impl ClientVersion {
    /// Counts a call with the header `client-api-version`.
    pub(crate) fn count(
        &self,
        rpc_thread: &RpcThread,
        method: Rpc,
        version: Option<&[u8]>,
    ) -> Result<(), Status> {
        let (known, counters) = match self.0.get() {
            Some(known) => known,
            None => {
                check_text(version)?;
                self.0
                    .get_or_init(|| (version.map(Box::from), rpc_thread.shared.metrics.version(version)))
            }
        };
        if known.as_deref() == version {
            counters.count(method);
        } else {
            check_text(version)?;
            rpc_thread.shared.metrics.version(version).count(method);
        }
        Ok(())
    }
}

fn check_text(version: Option<&[u8]>) -> Result<(), Status> {
    match version.map(std::str::from_utf8) {
        Some(Err(_)) => Err(rejected(Rejection::InvalidClientApiVersion)),
        _ => Ok(()),
    }
}

impl VersionCounters {
    fn count(&self, method: Rpc) {
        match method.kind() {
            Kind::Unary => self.unary.inc(),
            _ => self.stream.inc(),
        }
    }
}
