//! Sends log records to the collector.

use crate::grpc::{call, chain, endpoint, is_retryable};
use crate::log_messages::{
    EXPORT, ExportLogsServiceRequest, ExportLogsServiceResponse, LogRecord, ResourceLogs, ScopeLogs,
};
use crate::messages::{InstrumentationScope, Resource};
use crate::{Error, Options, encode};
use std::io;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;
use tonic::client::Grpc;
use tonic::transport::Channel;

/// Time in which a failed request is repeated. It covers a restart of the collector.
const RETRY_TIME: Duration = Duration::from_secs(10);
/// Pause between attempts.
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// Blocking client for one log. Must be used and dropped outside of a tokio runtime.
pub struct LogExporter {
    client: Grpc<Channel>,
    resource: Resource,
    scope: InstrumentationScope,
    /// Separate from the member's, so that the last records can be sent while that one shuts down.
    runtime: Runtime,
}

impl LogExporter {
    /// Prepares an exporter for the log `name`. Does not connect yet.
    pub fn new(options: &Options, name: &str) -> io::Result<LogExporter> {
        let invalid = || io::Error::other(Error::Address(options.address.clone()));
        let endpoint = endpoint(&options.address).ok_or_else(invalid)?;
        let runtime = Builder::new_current_thread().enable_all().build()?;
        Ok(LogExporter {
            client: runtime.block_on(async { Grpc::new(endpoint.connect_lazy()) }),
            resource: encode::resource(options),
            scope: InstrumentationScope {
                name: name.to_owned(),
            },
            runtime,
        })
    }

    /// Sends records in one request. Fails unless the collector accepts all of them. Blocks for at most about 20 s.
    /// A repeated request can deliver its records twice.
    pub fn export(&mut self, log_records: Vec<LogRecord>) -> io::Result<()> {
        let request = ExportLogsServiceRequest {
            resource_logs: vec![ResourceLogs {
                resource: Some(self.resource.clone()),
                scope_logs: vec![ScopeLogs {
                    scope: Some(self.scope.clone()),
                    log_records,
                }],
            }],
        };
        let response: ExportLogsServiceResponse = self.runtime.block_on(async {
            let started = Instant::now();
            loop {
                match call(&mut self.client, EXPORT, request.clone()).await {
                    Err(status) if is_transient(&status) && started.elapsed() < RETRY_TIME => {
                        tokio::time::sleep(RETRY_PAUSE).await;
                    }
                    result => return result.map_err(|status| io::Error::other(chain(&status))),
                }
            }
        })?;
        match response.partial_success {
            Some(partial) if partial.rejected_log_records > 0 => Err(io::Error::other(format!(
                "the collector rejected {} records: {}",
                partial.rejected_log_records, partial.error_message
            ))),
            _ => Ok(()),
        }
    }
}

/// Nothing reads the connection between exports, so only the next request finds it closed. tonic reports that with
/// various codes, but always with a cause, which a response of the collector lacks.
fn is_transient(status: &tonic::Status) -> bool {
    is_retryable(status.code()) || std::error::Error::source(status).is_some()
}
