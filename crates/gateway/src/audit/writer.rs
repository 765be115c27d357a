//! The thread that writes the audit log.

use super::OpenOutput;
use super::log::Counters;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::{Receiver, SyncSender};
use std::time::{Duration, Instant, SystemTime};

/// Pause after the first record of a batch. Each RPC thread that wakes this one pays for a system call, so many records
/// should share one.
const BATCH_TIME: Duration = Duration::from_millis(20);
/// Records are written once there are this many bytes.
const BATCH_BYTES: usize = 64 << 10;
/// Pause after a failure.
const RETRY_TIME: Duration = Duration::from_secs(1);

pub(super) enum Message {
    Record(Record),
    /// Answered when all earlier records have been written.
    Flush(SyncSender<()>),
}

pub(super) struct Record {
    /// When the request arrived.
    pub(crate) time: SystemTime,
    /// The other fields as JSON, with the closing brace.
    pub(crate) fields: Vec<u8>,
}

pub(super) struct Writer {
    open: OpenOutput,
    counters: Arc<Counters>,
    output: Option<Box<dyn Write + Send>>,
    /// Lines that have not been written.
    batch: Vec<u8>,
    /// Earliest time to open the output again after a failure.
    retry_at: Option<Instant>,
    /// Whether the last write ended within a line.
    is_line_cut: bool,
}

impl Writer {
    pub(crate) fn new(open: OpenOutput, counters: Arc<Counters>) -> Writer {
        Writer {
            open,
            counters,
            output: None,
            batch: Vec::new(),
            retry_at: None,
            is_line_cut: false,
        }
    }

    /// Writes all records until the log is dropped.
    pub(crate) fn run(mut self, messages: &Receiver<Message>) {
        // Problems with the file should be logged when the member starts, not when the first record is lost.
        self.open_output(now());
        while let Ok(first) = messages.recv() {
            if let Message::Record(_) = &first {
                std::thread::park_timeout(BATCH_TIME);
            }
            self.handle(first);
            while let Ok(message) = messages.try_recv() {
                self.handle(message);
            }
            self.write_batch(now());
        }
    }

    fn handle(&mut self, message: Message) {
        match message {
            Message::Record(record) => {
                self.counters.queued_bytes.fetch_sub(record.fields.len(), Relaxed);
                self.add(record);
                if self.batch.len() >= BATCH_BYTES {
                    self.write_batch(now());
                }
            }
            Message::Flush(done) => {
                self.write_batch(now());
                let _ = done.try_send(());
            }
        }
    }

    fn add(&mut self, record: Record) {
        begin_line(&mut self.batch, record.time);
        self.batch.extend_from_slice(&record.fields);
        self.batch.push(b'\n');
    }

    /// Writes the batch, or drops it if the output fails.
    fn write_batch(&mut self, now: Instant) {
        let unreported = self.counters.unreported.swap(0, Relaxed);
        if unreported > 0 {
            begin_line(&mut self.batch, time_of_day());
            // Writing to a vector cannot fail.
            let _ = writeln!(
                self.batch,
                r#""dropped":{unreported},"message":"{unreported} records dropped"}}"#
            );
        }
        if self.batch.is_empty() {
            return;
        }
        self.open_output(now);
        let (written, result) = match &mut self.output {
            Some(output) => write(output, &self.batch, self.is_line_cut),
            None => (0, Ok(())),
        };
        let lines = |bytes: &[u8]| bytes.iter().filter(|byte| **byte == b'\n').count() as u64;
        let notes = u64::from(unreported > 0);
        let complete = lines(&self.batch[..written]);
        let lost = lines(&self.batch[written..]);
        if lost == 0 {
            self.counters.written.inc_by(complete - notes);
        } else {
            self.counters.written.inc_by(complete);
            // The note is the last line, and its records have been counted as dropped.
            self.counters.drop_records(lost - notes);
            self.counters.unreported.fetch_add(unreported, Relaxed);
        }
        if written > 0 {
            self.is_line_cut = self.batch[written - 1] != b'\n';
        }
        self.batch.clear();
        match result {
            Err(error) => self.fail(&error, now),
            Ok(()) if self.output.is_some() && self.retry_at.take().is_some() => {
                tracing::info!("the audit log works again");
            }
            Ok(()) => {}
        }
    }

    fn open_output(&mut self, now: Instant) {
        if self.output.is_some() || self.retry_at.is_some_and(|retry_at| now < retry_at) {
            return;
        }
        match (self.open)() {
            Ok(output) => self.output = Some(output),
            Err(error) => self.fail(&error, now),
        }
    }

    /// Logs the first failure, and closes the output until the next attempt.
    fn fail(&mut self, error: &io::Error, now: Instant) {
        self.counters.failures.inc();
        if self.retry_at.is_none() {
            tracing::error!(%error, "cannot write the audit log; records are dropped until it works again");
        }
        self.output = None;
        self.retry_at = Some(now + RETRY_TIME);
    }
}

/// Writes all bytes. Returns how many were written, also after an error. `is_line_cut` begins a new line.
fn write(output: &mut dyn Write, bytes: &[u8], is_line_cut: bool) -> (usize, io::Result<()>) {
    if is_line_cut && let Err(error) = output.write_all(b"\n") {
        return (0, Err(error));
    }
    let mut written = 0;
    while written < bytes.len() {
        match output.write(&bytes[written..]) {
            Ok(0) => return (written, Err(io::ErrorKind::WriteZero.into())),
            Ok(len) => written += len,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return (written, Err(error)),
        }
    }
    (written, output.flush())
}

/// Begins a JSON object with the time, in RFC 3339.
fn begin_line(out: &mut Vec<u8>, time: SystemTime) {
    let time = jiff::Timestamp::try_from(time).unwrap_or_default();
    let _ = write!(out, r#"{{"time":"{time:.6}","#);
}

#[expect(clippy::disallowed_methods, reason = "an edge: pauses after failures")]
fn now() -> Instant {
    Instant::now()
}

#[expect(
    clippy::disallowed_methods,
    reason = "an edge: notes have the time of day, like records"
)]
fn time_of_day() -> SystemTime {
    SystemTime::now()
}

#[cfg(test)]
mod tests {
    use super::*;
    use parking_lot::Mutex;
    use prometheus::Registry;

    /// A disk with room for a number of bytes.
    #[derive(Clone)]
    struct Disk(Arc<Mutex<(Vec<u8>, usize)>>);

    impl Write for Disk {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let (content, capacity) = &mut *self.0.lock();
            match bytes.len().min(*capacity - content.len()) {
                0 => Err(io::ErrorKind::StorageFull.into()),
                len => {
                    content.extend_from_slice(&bytes[..len]);
                    Ok(len)
                }
            }
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn record(number: u32) -> Message {
        Message::Record(Record {
            time: SystemTime::UNIX_EPOCH,
            fields: format!("\"n\":{number}}}").into_bytes(),
        })
    }

    /// Fault: a full disk stops the log for good, corrupts the lines after it, or loses records without a trace.
    #[test]
    fn a_full_disk_costs_only_the_records_that_did_not_fit() {
        let disk = Disk(Arc::new(Mutex::new((Vec::new(), 100))));
        let output = disk.clone();
        let open: OpenOutput = Arc::new(move || Ok(Box::new(output.clone())));
        let counters = Arc::new(Counters::register(&Registry::new()).unwrap());
        let mut writer = Writer::new(open, Arc::clone(&counters));
        counters.queued_bytes.store(1000, Relaxed);
        let mut at = now();
        let mut write = |writer: &mut Writer, numbers: std::ops::Range<u32>| {
            numbers.for_each(|number| writer.handle(record(number)));
            writer.write_batch(at);
            at += RETRY_TIME;
        };
        // Two lines of 44 bytes fit.
        write(&mut writer, 0..4);
        write(&mut writer, 4..6);
        disk.0.lock().1 = usize::MAX;
        write(&mut writer, 6..7);
        write(&mut writer, 7..8);
        let content = String::from_utf8(disk.0.lock().0.clone()).unwrap();
        let parsed = content
            .lines()
            .filter_map(|line| serde_json::from_str::<serde_json::Value>(line).ok());
        let lines: Vec<String> = parsed
            .map(|line| match line["dropped"].as_u64() {
                Some(dropped) => format!("dropped {dropped}"),
                None => line["n"].to_string(),
            })
            .collect();
        assert_eq!(lines, ["0", "1", "6", "dropped 4", "7"], "{content}");
        assert_eq!((counters.written.get(), counters.dropped.get()), (4, 4));
    }
}
