//! Trace of a run: its last events as text, and a hash of all events.

use crate::world::time::{Nanos, show};
use std::collections::VecDeque;
use support::mix;

/// Number of events kept for the report of a failure.
const LINES_MAX: usize = 400;

/// Trace of one run.
#[derive(Debug, Default)]
pub(crate) struct EventTrace {
    lines: VecDeque<String>,
    hash: u64,
    /// Prints events as they happen.
    pub print: bool,
}

impl EventTrace {
    /// Adds an event.
    pub(crate) fn record(&mut self, now: Nanos, line: &str) {
        for chunk in line.as_bytes().chunks(8) {
            let mut bytes = [0; 8];
            bytes[..chunk.len()].copy_from_slice(chunk);
            self.add_to_hash(now ^ u64::from_le_bytes(bytes));
        }
        let line = format!("{} {line}", show(now));
        if self.print {
            println!("{line}");
        }
        if self.lines.len() == LINES_MAX {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }

    /// Adds a number to the hash only.
    pub(crate) fn add_to_hash(&mut self, number: u64) {
        self.hash = mix(self.hash.rotate_left(5) ^ number);
    }

    /// Returns the hash of all events.
    pub(crate) fn hash(&self) -> u64 {
        self.hash
    }

    /// Returns the last events, oldest first.
    pub(crate) fn last(&self, count: usize) -> impl Iterator<Item = &str> {
        let from = self.lines.len().saturating_sub(count);
        self.lines.iter().skip(from).map(String::as_str)
    }
}
