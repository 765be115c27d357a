//! Receives RocksDB's warnings and errors. Its C interface has no other way to report the failure of a compaction.

use parking_lot::Mutex;
use rocksdb::{InfoLogger, LogLevel};
use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::{DamageRecord, Error, Trouble};

/// Size of the file `LOG` from which it begins again.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Minimum time between two lines of one kind in the member's log. RocksDB reports a stall after every flush.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Kind {
    Warning,
    Error,
    Stall,
}

/// The messages of one database.
pub(crate) struct InfoLog {
    /// Has all messages, and stays with the files if they are set aside.
    file: PathBuf,
    state: Mutex<State>,
    pub(crate) damage: DamageRecord,
}

#[derive(Default)]
struct State {
    trouble: Trouble,
    last_error: Option<String>,
    /// By [`Kind`].
    logged_at: [Option<Instant>; 3],
}

impl InfoLog {
    pub(crate) fn new(store: &Path) -> Arc<InfoLog> {
        Arc::new(InfoLog {
            file: store.join("LOG"),
            state: Mutex::default(),
            damage: DamageRecord::default(),
        })
    }

    /// Returns the logger for RocksDB's options.
    pub(crate) fn logger(self: &Arc<Self>) -> InfoLogger {
        let log = self.clone();
        InfoLogger::new_callback_logger(LogLevel::Warn, move |level, text| log.receive(level, text))
    }

    pub(crate) fn trouble(&self) -> Trouble {
        self.state.lock().trouble
    }

    pub(crate) fn last_error(&self) -> Option<String> {
        self.state.lock().last_error.clone()
    }

    fn receive(&self, level: LogLevel, text: &str) {
        let text = text.trim_end();
        let Some(kind) = classify(level, text) else { return };
        if kind == Kind::Error && crate::error::is_damage(text) {
            self.damage.note(Error::Corrupt(text.to_owned()));
        }
        #[expect(clippy::disallowed_methods, reason = "only limits the rate of log lines")]
        let now = Instant::now();
        let mut state = self.state.lock();
        match kind {
            Kind::Warning => state.trouble.warnings += 1,
            Kind::Stall => state.trouble.write_stalls += 1,
            Kind::Error => {
                state.trouble.errors += 1;
                state.last_error = Some(text.to_owned());
            }
        }
        let logged_at = &mut state.logged_at[kind as usize];
        let is_due = logged_at.is_none_or(|at| now.duration_since(at) >= REPEAT_INTERVAL);
        if is_due {
            *logged_at = Some(now);
        }
        drop(state);
        match kind {
            _ if !is_due => {}
            Kind::Warning => tracing::warn!(detail = text, "storage engine reported a warning"),
            Kind::Error => tracing::error!(detail = text, "storage engine reported an error"),
            Kind::Stall => tracing::warn!(
                detail = text,
                "storage engine delays writes until its flushes and compactions catch up"
            ),
        }
        // The counters and the member's log do not depend on the disk, which may be the cause of the message.
        let _ = self.append(&format!("[{kind:?}] {text}\n"));
    }

    /// Appends to the file, and creates it if needed.
    pub(crate) fn append(&self, line: &str) -> std::io::Result<()> {
        let mut file = OpenOptions::new().create(true).append(true).open(&self.file)?;
        if file.metadata()?.len() > FILE_BYTES_MAX {
            file.set_len(0)?;
        }
        file.write_all(line.as_bytes())
    }
}

/// Returns `None` for the list of options, which RocksDB logs whatever the level is.
fn classify(level: LogLevel, text: &str) -> Option<Kind> {
    match level {
        LogLevel::Debug | LogLevel::Info | LogLevel::Header => None,
        LogLevel::Error | LogLevel::Fatal => Some(Kind::Error),
        // The texts are those of `ColumnFamilyData::RecalculateWriteStallConditions`.
        LogLevel::Warn if text.contains("Stalling writes") || text.contains("Stopping writes") => {
            Some(Kind::Stall)
        }
        LogLevel::Warn if text.contains("Corruption: ") || text.contains("IO error: ") => Some(Kind::Error),
        // With `target_file_size_is_upper_bound`, every compacted file gets this line.
        LogLevel::Warn if text.contains("Estimated tail size") => None,
        LogLevel::Warn => Some(Kind::Warning),
    }
}
