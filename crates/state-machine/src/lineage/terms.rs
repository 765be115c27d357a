//! The terms of an applied log.

use crate::lineage::checksum;
use serde::{Deserialize, Serialize};

/// Terms that are kept. A copy that has missed more elections cannot be compared.
const SPANS_MAX: usize = 128;
/// Size of an encoded span.
const SPAN_BYTES: usize = 37;

/// The latest terms of an applied log, oldest first. Entries that etcd or an earlier version has applied are missing.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Terms(pub(crate) Vec<Span>);

/// Consecutive entries of one term. The term can have further entries after them.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Span {
    pub(crate) term: u64,
    pub(crate) first: u64,
    pub(crate) last: u64,
    /// Whether `first` is the first entry of the term.
    pub(crate) is_whole: bool,
    /// Index and checksum of the first command.
    pub(crate) command: Option<(u64, u32)>,
}

impl Terms {
    /// Adds the entry after one of the term `previous_term`. Returns whether the terms must be stored again. That is not
    /// the case after the first command of a term, because [`Terms::decode`] gets the end of the log as an argument.
    pub fn push(&mut self, previous_term: u64, (index, term): (u64, u64), command: Option<&[u8]>) -> bool {
        let identify = || command.map(|command| (index, checksum(0, index, term, Some(command))));
        if let Some(span) = self.0.last_mut().filter(|span| span.term == term) {
            span.last = index;
            if span.command.is_some() {
                return false;
            }
            span.command = identify();
            return true;
        }
        if self.0.len() >= SPANS_MAX {
            self.0.remove(0);
        }
        self.0.push(Span {
            term,
            first: index,
            last: index,
            is_whole: previous_term != term,
            command: identify(),
        });
        true
    }

    /// Returns the stored form. The last term ends at its first command, so the form does not depend on when it is written.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.0.len() * SPAN_BYTES);
        for (number, span) in (1..).zip(&self.0) {
            let (index, sum) = span.command.unwrap_or_default();
            let is_open = number == self.0.len() && span.command.is_some();
            let last = if is_open { index } else { span.last };
            bytes.extend(
                [span.term, span.first, last, index]
                    .map(u64::to_be_bytes)
                    .as_flattened(),
            );
            bytes.extend(sum.to_be_bytes());
            bytes.push(span.is_whole.into());
        }
        bytes
    }

    /// Reads the stored form of a copy whose last entry has this index and term. Returns `None` if it is invalid.
    pub fn decode(bytes: &[u8], (index, term): (u64, u64)) -> Option<Terms> {
        let (rows, rest) = bytes.as_chunks::<SPAN_BYTES>();
        let mut spans: Vec<Span> = rows.iter().map(decode_span).collect::<Option<_>>()?;
        if let Some(span) = spans
            .last_mut()
            .filter(|span| span.term == term && span.last < index)
        {
            match span.command {
                Some(_) => span.last = index,
                // An earlier version may have applied the first command without recording it.
                None => (span.first, span.last, span.is_whole) = (index, index, false),
            }
        }
        (rest.is_empty() && spans.iter().all(|span| span.last <= index)).then_some(Terms(spans))
    }

    /// Returns the span with the entry at `index`.
    pub(crate) fn at(&self, index: u64) -> Option<&Span> {
        self.0
            .iter()
            .find(|span| (span.first..=span.last).contains(&index))
    }
}

fn decode_span(row: &[u8; SPAN_BYTES]) -> Option<Span> {
    let (&[term, first, last, index], &[a, b, c, d, is_whole]) = row.as_chunks::<8>() else {
        return None;
    };
    let [term, first, last, index] = [term, first, last, index].map(u64::from_be_bytes);
    (first <= last).then_some(Span {
        term,
        first,
        last,
        is_whole: is_whole != 0,
        command: (index > 0).then_some((index, u32::from_be_bytes([a, b, c, d]))),
    })
}
