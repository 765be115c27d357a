//! Forwards the `raft` crate's log lines to `tracing`.

use slog::{Drain, Level, Logger, Never, OwnedKVList, Record};

struct Bridge;

impl Drain for Bridge {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), Never> {
        // The core logs role and leader changes in etcd's words, so raft's own info lines are only debug detail.
        match record.level() {
            Level::Critical | Level::Error => tracing::error!(target: "raft", "{}", record.msg()),
            Level::Warning => tracing::warn!(target: "raft", "{}", record.msg()),
            Level::Info => tracing::debug!(target: "raft", "{}", record.msg()),
            Level::Debug | Level::Trace => {}
        }
        Ok(())
    }
}

pub(crate) fn bridge() -> Logger {
    Logger::root(Bridge, slog::o!())
}

/// Formats IDs of members for a log line: in hexadecimal, as everywhere.
pub(crate) fn ids(ids: impl IntoIterator<Item = u64>) -> String {
    Vec::from_iter(ids.into_iter().map(|id| format!("{id:x}"))).join(",")
}
