//! The log reader thread: reads the backlog for followers that catch up. On the log writer's thread, each read would
//! delay a commit.

use std::ops::Range;
use std::sync::Arc;

use super::shared::Shared;
use crate::Fault;
use crate::consensus::MESSAGE_BYTES_MAX;

pub(crate) fn run(shared: &Arc<Shared>, reader: &wal::Reader) -> Result<(), Fault> {
    while let Some(jobs) = shared.read_jobs.take() {
        turn(shared, reader, jobs);
    }
    Ok(())
}

/// Reads the first entries of each range, as many as fit into one message.
pub(crate) fn turn(shared: &Shared, reader: &wal::Reader, jobs: Vec<Range<u64>>) {
    for range in jobs {
        let entries = reader.entries(range.start, range.end, MESSAGE_BYTES_MAX);
        shared.events.backlog_read(range.start, entries);
        shared.run_if_idle();
    }
}
