//! Encoding of log entries.

use crate::{Error, Result};
use bytes::Bytes;
use support::varint;

/// An applied entry of the Raft log.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// Index in the Raft log.
    pub index: u64,
    /// Term of the entry.
    pub term: u64,
    /// Time of day in milliseconds since 1970 at which the uploading member applied the entry.
    pub time_ms: u64,
    /// The command; `None` for entries without effect on the data: elections and changes of the members.
    pub command: Option<Bytes>,
}

/// Appends an entry: index, term, time, length of the command plus one (0 for none) as varints, then the command.
pub(crate) fn encode(out: &mut Vec<u8>, index: u64, term: u64, time_ms: u64, command: Option<&[u8]>) {
    varint::put(out, index);
    varint::put(out, term);
    varint::put(out, time_ms);
    varint::put(out, command.map_or(0, |command| command.len() as u64 + 1));
    out.extend_from_slice(command.unwrap_or_default());
}

/// Decodes the entries of a log segment, which must have consecutive indexes.
pub(crate) fn decode_entries(object: &str, bytes: &Bytes) -> Result<Vec<Entry>> {
    let mut entries: Vec<Entry> = Vec::new();
    let mut at = 0;
    while at < bytes.len() {
        let entry = decode(bytes, &mut at)
            .ok_or_else(|| Error::object(object, format!("cannot decode the entry before byte {at}")))?;
        if let Some(last) = entries.last()
            && entry.index != last.index.wrapping_add(1)
        {
            let reason = format!("entry {} follows entry {}", entry.index, last.index);
            return Err(Error::object(object, reason));
        }
        entries.push(entry);
    }
    Ok(entries)
}

/// Decodes the entry at `at` and advances `at` past it.
pub(crate) fn decode(bytes: &Bytes, at: &mut usize) -> Option<Entry> {
    let index = varint::get(bytes, at)?;
    let term = varint::get(bytes, at)?;
    let time_ms = varint::get(bytes, at)?;
    let command = match varint::get(bytes, at)?.checked_sub(1) {
        None => None,
        Some(len) => {
            let end = at.checked_add(usize::try_from(len).ok()?)?;
            if end > bytes.len() {
                return None;
            }
            let command = bytes.slice(*at..end);
            *at = end;
            Some(command)
        }
    };
    Some(Entry {
        index,
        term,
        time_ms,
        command,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn entries_survive_encoding(
            first in 1u64..1 << 60,
            rest in prop::collection::vec((any::<u64>(), any::<u64>(), any::<Option<Vec<u8>>>()), 0..20),
        ) {
            let entries: Vec<Entry> = (first..)
                .zip(rest)
                .map(|(index, (term, time_ms, command))| Entry { index, term, time_ms, command: command.map(Bytes::from) })
                .collect();
            let mut bytes = Vec::new();
            for entry in &entries {
                encode(&mut bytes, entry.index, entry.term, entry.time_ms, entry.command.as_deref());
            }
            prop_assert_eq!(decode_entries("x", &bytes.into()).unwrap(), entries);
        }

        /// Fault: a panic or a huge allocation because of a damaged object.
        #[test]
        fn any_bytes_are_entries_or_an_error(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
            let _ = decode_entries("x", &bytes.into());
        }
    }

    #[test]
    fn a_gap_between_entries_is_an_error() {
        let mut bytes = Vec::new();
        encode(&mut bytes, 7, 1, 0, None);
        encode(&mut bytes, 9, 1, 0, None);
        let error = decode_entries("segment", &bytes.into()).unwrap_err().to_string();
        assert_eq!(error, "segment: entry 9 follows entry 7");
    }
}
