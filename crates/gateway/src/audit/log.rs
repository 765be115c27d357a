//! The part of the audit log that requests see. None of its methods waits.

use super::Options;
use super::key_span::KeySpan;
use super::policy::{Keys, Level, Policy};
use super::writer::{Message, Record, Writer};
use crate::audit::Error;
use api::methods::{RequestType, Rpc};
use prometheus::{IntCounter, IntCounterVec, Opts, Registry};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};
use std::time::{Duration, SystemTime};

/// Records that can wait for the writer. At 20,000 requests per second, half a second of a slow disk.
const RECORDS_MAX: usize = 10_000;
/// Bytes of these records from which on further ones are dropped. The size of the next one does not count, so that a
/// client cannot hide a request by making it large.
const BYTES_MAX: usize = 16 << 20;

/// Passes records to the thread that writes them.
pub(crate) struct AuditLog {
    policy: Policy,
    has_prefixes: bool,
    /// Whether a rule can match, by method.
    can_record: Vec<bool>,
    queue: SyncSender<Message>,
    counters: Arc<Counters>,
}

/// Numbers that requests and the writer share.
pub(super) struct Counters {
    /// Bytes of the records in the queue.
    pub(crate) queued_bytes: AtomicUsize,
    /// When a full queue was last logged, in seconds since 1970.
    pub(crate) overflow_logged: AtomicU64,
    /// Dropped records that the log does not mention yet.
    pub(crate) unreported: AtomicU64,
    pub(crate) written: IntCounter,
    pub(crate) dropped: IntCounter,
    pub(crate) failures: IntCounter,
}

impl Counters {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Counters> {
        let help = "Records of the audit log that were written, and that were dropped because the log was too slow or failed.";
        let records = IntCounterVec::new(Opts::new("quorate_audit_records_total", help), &["result"])?;
        registry.register(Box::new(records.clone()))?;
        let help = "Failed attempts to open or write the audit log.";
        let failures = IntCounter::new("quorate_audit_failures_total", help)?;
        registry.register(Box::new(failures.clone()))?;
        Ok(Counters {
            queued_bytes: AtomicUsize::new(0),
            overflow_logged: AtomicU64::new(0),
            unreported: AtomicU64::new(0),
            written: records.with_label_values(&["written"]),
            dropped: records.with_label_values(&["dropped"]),
            failures,
        })
    }

    /// Counts records that were not written.
    pub(crate) fn drop_records(&self, count: u64) {
        self.unreported.fetch_add(count, Relaxed);
        self.dropped.inc_by(count);
    }

    /// Counts a record that did not fit into the queue, and logs it once a minute.
    fn overflow(&self, time: SystemTime) {
        const LOG_INTERVAL: u64 = 60;
        self.drop_records(1);
        let now = time.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let last = self.overflow_logged.load(Relaxed);
        let is_due = now.as_secs().abs_diff(last) >= LOG_INTERVAL;
        if is_due && self.overflow_logged.swap(now.as_secs(), Relaxed) == last {
            tracing::warn!("audit log is slower than the requests; dropping records");
        }
    }
}

impl AuditLog {
    /// Starts the writer. It opens the output itself, because a disk can block.
    pub(crate) fn start(options: &Options, registry: &Registry) -> Result<Arc<AuditLog>, Error> {
        let (queue, messages) = sync_channel(RECORDS_MAX);
        let counters = Arc::new(Counters::register(registry)?);
        let writer = Writer::new(Arc::clone(&options.open), Arc::clone(&counters));
        std::thread::Builder::new()
            .name("audit-log".into())
            .spawn(move || writer.run(&messages))
            .map_err(Error::Thread)?;
        let policy = options.policy.clone();
        let can_record = |method: &Rpc| match method {
            // Transactions can be reads.
            Rpc::Txn => policy.can_record(RequestType::Read) || policy.can_record(RequestType::Write),
            method => policy.can_record(method.rules().audit),
        };
        Ok(Arc::new(AuditLog {
            can_record: Rpc::ALL.iter().map(can_record).collect(),
            has_prefixes: policy.0.iter().any(|rule| !rule.prefixes.is_empty()),
            policy,
            queue,
            counters,
        }))
    }

    /// Returns whether requests of a method can be recorded.
    pub(crate) fn can_record(&self, method: Rpc) -> bool {
        self.can_record[method as usize]
    }

    /// Returns whether the keys of a request can decide.
    pub(super) fn has_prefixes(&self) -> bool {
        self.has_prefixes
    }

    pub(super) fn level(&self, user: &str, request: RequestType, keys: Keys<'_>) -> Level {
        self.policy.level(user, request, keys)
    }

    pub(super) fn records_value(&self, user: &str, request: RequestType, span: Option<KeySpan<'_>>) -> bool {
        self.policy.records_value(user, request, span)
    }

    /// Adds the record of a request that has just ended after `took`. `fields` begins after the time of the request.
    #[expect(
        clippy::disallowed_methods,
        reason = "an edge: records have the time of day, for people and other logs"
    )]
    pub(super) fn push(&self, took: Duration, fields: Vec<u8>) {
        let time = SystemTime::now()
            .checked_sub(took)
            .unwrap_or(SystemTime::UNIX_EPOCH);
        let len = fields.len();
        let queued = self.counters.queued_bytes.fetch_add(len, Relaxed);
        let record = Message::Record(Record { time, fields });
        // Wakes the writer only if it waits for the first record of a batch.
        if queued >= BYTES_MAX || self.queue.try_send(record).is_err() {
            self.counters.queued_bytes.fetch_sub(len, Relaxed);
            self.counters.overflow(time);
        }
    }

    /// Waits until everything has been written. Gives up after about `timeout` if the disk does not keep up.
    pub(crate) fn flush(&self, timeout: Duration) {
        const ATTEMPTS: u32 = 100;
        let (done, written) = sync_channel(1);
        for _ in 0..ATTEMPTS {
            match self.queue.try_send(Message::Flush(done.clone())) {
                Ok(()) => {
                    let _ = written.recv_timeout(timeout);
                    return;
                }
                Err(TrySendError::Full(_)) => std::thread::park_timeout(timeout / ATTEMPTS),
                Err(TrySendError::Disconnected(_)) => return,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::audit::{Level, Rule};
    use parking_lot::Mutex;
    use std::io::{self, Write};

    #[derive(Clone, Default)]
    struct Output(Arc<Mutex<Vec<u8>>>);

    impl Write for Output {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.lock().write(bytes)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// Fault: requests wait for a disk that blocks, or records are lost without a trace.
    #[test]
    fn a_blocked_disk_costs_the_records_that_do_not_fit_into_the_queue() {
        const LOST: usize = 5;
        let (unblock, blocked) = sync_channel::<()>(0);
        let (output, blocked) = (Output::default(), Mutex::new(blocked));
        let content = output.clone();
        let options = Options {
            policy: Policy(vec![Rule {
                level: Level::Metadata,
                users: Vec::new(),
                prefixes: Vec::new(),
                requests: Vec::new(),
            }]),
            open: Arc::new(move || {
                let _ = blocked.lock().recv();
                Ok(Box::new(output.clone()))
            }),
        };
        let log = AuditLog::start(&options, &Registry::new()).unwrap();
        for _ in 0..RECORDS_MAX + LOST {
            log.push(Duration::ZERO, b"\"n\":1}".to_vec());
        }
        assert_eq!(log.counters.dropped.get(), LOST as u64);
        drop(unblock);
        log.flush(Duration::from_secs(60));
        assert_eq!(log.counters.written.get(), RECORDS_MAX as u64);
        let text = String::from_utf8(content.0.lock().clone()).unwrap();
        assert_eq!(text.lines().count(), RECORDS_MAX + 1);
        assert_eq!(text.matches("\"dropped\":5,").count(), 1);
        assert_eq!(log.counters.queued_bytes.load(Relaxed), 0);
    }
}
