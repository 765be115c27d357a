//! Sends log records to the collector.

use crate::otlp::grpc::{Client, chain};
use crate::otlp::log_messages::{
    EXPORT, ExportLogsServiceRequest, ExportLogsServiceResponse, LogRecord, ResourceLogs, ScopeLogs,
};
use crate::otlp::messages::{InstrumentationScope, Resource};
use crate::otlp::retry::Retries;
use crate::otlp::{Environment, Options, Signal, encode};
use std::io;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

/// Time in which a failed request is repeated. It covers a restart of the collector.
const RETRY_TIME: Duration = Duration::from_secs(10);
/// First and longest pause between attempts.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(200);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(2);

/// Blocking client for one log. Must be used and dropped outside of a tokio runtime.
pub struct LogExporter {
    client: Client,
    resource: Resource,
    scope: InstrumentationScope,
    /// Separate from the member's, so that the last records can be sent while that one shuts down.
    runtime: Runtime,
}

impl LogExporter {
    /// Prepares an exporter for the log `name`. Does not connect yet.
    pub fn new(options: &Options, name: &str) -> io::Result<LogExporter> {
        let environment = Environment::of_process(Signal::Logs);
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let client = runtime.block_on(async { Client::new(&options.address, &environment) });
        Ok(LogExporter {
            client: client.map_err(io::Error::other)?,
            resource: encode::resource(options, &environment),
            scope: InstrumentationScope {
                name: name.to_owned(),
            },
            runtime,
        })
    }

    /// Sends records in one request. Fails unless the collector accepts all of them. Blocks for about 10 s and the
    /// time limit of one request at most. A repeated request can deliver its records twice.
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
            let mut retries = Retries::new(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX, RETRY_TIME);
            loop {
                let status = match self.client.call(EXPORT, request.clone()).await {
                    Ok(response) => return Ok(response),
                    Err(status) => status,
                };
                match retries.after(&status, rand::random()) {
                    Some(pause) if started.elapsed() + pause < RETRY_TIME => tokio::time::sleep(pause).await,
                    _ => return Err(io::Error::other(chain(&status))),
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
