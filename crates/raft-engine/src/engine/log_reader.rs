//! The log reader thread: reads the backlog for followers that catch up. On the log writer's thread, each read would
//! delay a commit.

use std::sync::Arc;

use wal::RetainedReader;

use super::shared::Shared;
use crate::Fault;
use crate::consensus::{Backlog, BacklogRead, MESSAGE_BYTES_MAX};

pub(crate) fn run(shared: &Arc<Shared>, mut reader: RetainedReader) -> Result<(), Fault> {
    while let Some(jobs) = shared.read_jobs.take() {
        turn(shared, &mut reader, jobs);
    }
    Ok(())
}

pub(crate) fn turn(shared: &Shared, reader: &mut RetainedReader, jobs: Vec<BacklogRead>) {
    for job in jobs {
        match job {
            BacklogRead::Entries { range, bytes_max } => {
                let entries = reader.entries(range.start, range.end, bytes_max);
                shared.events.backlog_read(range.start, entries);
            }
            BacklogRead::Terms { last } => {
                let earlier = read_terms(reader, last).inspect_err(|error| {
                    if !matches!(error, wal::Error::Released(_)) {
                        tracing::warn!(%error, "failed to read the retained log for a follower; it will get a snapshot");
                    }
                });
                shared.events.terms_read(last, earlier.ok().flatten());
            }
        }
        shared.run_if_idle();
    }
}

/// Returns the terms of the entries up to `last`, going back by about one segment.
fn read_terms(reader: &mut RetainedReader, last: u64) -> wal::Result<Option<Backlog>> {
    let mut next = reader.start_of(last.saturating_sub(1))?;
    let mut terms: Option<Backlog> = None;
    while next <= last {
        for entry in reader.entries(next, last + 1, MESSAGE_BYTES_MAX)? {
            next = entry.index + 1;
            match &mut terms {
                Some(terms) => terms.push(entry.index, entry.term, 0),
                None => terms = Some(Backlog::after((entry.index, entry.term))),
            }
        }
    }
    Ok(terms)
}
