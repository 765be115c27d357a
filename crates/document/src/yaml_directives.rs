//! Limits the work that `%TAG` directives cause in libyaml, which has no limit of its own.
//!
//! It compares each directive with all earlier ones. For each tagged node, it searches them, and copies a prefix.

use std::io::{Error, Result};

/// The bytes that libyaml may compare and copy for a file. A file would need millions of ordinary tags to reach this.
const WORK_MAX: u64 = 256 << 20;

#[derive(Default)]
pub(crate) struct Directives {
    /// The size of the current document's directives.
    bytes: u64,
    work: u64,
    /// What libyaml has read since its last event: the bytes, the last five of them, and the possible directives.
    pending_bytes: u64,
    window: [u8; 5],
    pending: u64,
}

impl Directives {
    /// Takes the input before libyaml does. It reports directives only after it has compared all of them, so this has to
    /// be an estimate, which is never too low: every line break ends in a byte that is not printable ASCII.
    pub(crate) fn add_input(&mut self, input: &[u8]) -> Result<()> {
        self.pending_bytes += input.len() as u64;
        for byte in input {
            let [_, a, b, c, d] = self.window;
            self.window = [a, b, c, d, *byte];
            if let [..b' ' | 0x80.., b'%', b'T', b'A', b'G'] = self.window {
                self.pending += 1;
            }
        }
        check(self.pending.saturating_mul(self.pending_bytes))
    }

    /// Notes that libyaml has returned an event.
    pub(crate) fn end_event(&mut self) {
        (self.pending, self.pending_bytes) = (0, 0);
    }

    /// Takes the directives that libyaml reports for a document.
    pub(crate) fn begin_document(&mut self, count: u64, bytes: u64) -> Result<()> {
        self.bytes = bytes;
        self.work = self.work.saturating_add(count.saturating_mul(bytes));
        check(self.work)
    }

    pub(crate) fn add_tag(&mut self) -> Result<()> {
        self.work += self.bytes;
        check(self.work)
    }
}

fn check(work: u64) -> Result<()> {
    if work <= WORK_MAX {
        return Ok(());
    }
    Err(Error::other(
        "the %TAG directives are too many or too long; remove them, because only YAML's standard tags are supported",
    ))
}
