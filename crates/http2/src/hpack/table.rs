//! The static table (RFC 7541, appendix A), and the dynamic table that a client fills.

use super::{ENTRY_OVERHEAD, Known, TABLE_SIZE};
use std::collections::VecDeque;

/// Entries of the static table. Their indices begin at 1.
#[rustfmt::skip]
pub(crate) const STATIC: [(Known, &str, &str); 61] = [
    (Known::Authority, ":authority", ""),
    (Known::Method, ":method", "GET"),
    (Known::Method, ":method", "POST"),
    (Known::Path, ":path", "/"),
    (Known::Path, ":path", "/index.html"),
    (Known::Scheme, ":scheme", "http"),
    (Known::Scheme, ":scheme", "https"),
    (Known::Invalid, ":status", "200"),
    (Known::Invalid, ":status", "204"),
    (Known::Invalid, ":status", "206"),
    (Known::Invalid, ":status", "304"),
    (Known::Invalid, ":status", "400"),
    (Known::Invalid, ":status", "404"),
    (Known::Invalid, ":status", "500"),
    (Known::Other, "accept-charset", ""),
    (Known::Other, "accept-encoding", "gzip, deflate"),
    (Known::Other, "accept-language", ""),
    (Known::Other, "accept-ranges", ""),
    (Known::Other, "accept", ""),
    (Known::Other, "access-control-allow-origin", ""),
    (Known::Other, "age", ""),
    (Known::Other, "allow", ""),
    (Known::Authorization, "authorization", ""),
    (Known::Other, "cache-control", ""),
    (Known::Other, "content-disposition", ""),
    (Known::Other, "content-encoding", ""),
    (Known::Other, "content-language", ""),
    (Known::ContentLength, "content-length", ""),
    (Known::Other, "content-location", ""),
    (Known::Other, "content-range", ""),
    (Known::ContentType, "content-type", ""),
    (Known::Other, "cookie", ""),
    (Known::Other, "date", ""),
    (Known::Other, "etag", ""),
    (Known::Other, "expect", ""),
    (Known::Other, "expires", ""),
    (Known::Other, "from", ""),
    (Known::Host, "host", ""),
    (Known::Other, "if-match", ""),
    (Known::Other, "if-modified-since", ""),
    (Known::Other, "if-none-match", ""),
    (Known::Other, "if-range", ""),
    (Known::Other, "if-unmodified-since", ""),
    (Known::Other, "last-modified", ""),
    (Known::Other, "link", ""),
    (Known::Other, "location", ""),
    (Known::Other, "max-forwards", ""),
    (Known::Other, "proxy-authenticate", ""),
    (Known::Other, "proxy-authorization", ""),
    (Known::Other, "range", ""),
    (Known::Other, "referer", ""),
    (Known::Other, "refresh", ""),
    (Known::Other, "retry-after", ""),
    (Known::Other, "server", ""),
    (Known::Other, "set-cookie", ""),
    (Known::Other, "strict-transport-security", ""),
    (Known::Invalid, "transfer-encoding", ""),
    (Known::Other, "user-agent", ""),
    (Known::Other, "vary", ""),
    (Known::Other, "via", ""),
    (Known::Other, "www-authenticate", ""),
];

/// A field in a table.
#[derive(Clone, Copy)]
pub(crate) struct Field<'a> {
    pub(crate) known: Known,
    pub(crate) name: &'a [u8],
    pub(crate) value: &'a [u8],
}

/// Fields that the client has sent before. Holds at most [`TABLE_SIZE`] bytes, counted as in the RFC.
#[derive(Default)]
pub(crate) struct DynamicTable {
    /// Names and values of the entries, in the order in which they were added.
    text: Vec<u8>,
    entries: VecDeque<Entry>,
    size: usize,
    /// Limit that the client has chosen, if it is smaller than ours.
    reduction: usize,
    version: u64,
}

struct Entry {
    known: Known,
    start: u32,
    name_len: u32,
    value_len: u32,
}

impl Entry {
    fn text_len(&self) -> usize {
        (self.name_len + self.value_len) as usize
    }
}

impl DynamicTable {
    /// Returns a number that changes with every change of the table.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    /// Returns the field with an index of either table.
    pub(crate) fn get(&self, index: usize) -> Option<Field<'_>> {
        let index = index.checked_sub(1)?;
        if let Some((known, name, value)) = STATIC.get(index) {
            return Some(Field {
                known: *known,
                name: name.as_bytes(),
                value: value.as_bytes(),
            });
        }
        let from_newest = index - STATIC.len();
        let entry = self
            .entries
            .get(self.entries.len().checked_sub(from_newest + 1)?)?;
        let text = &self.text[entry.start as usize..][..entry.text_len()];
        let (name, value) = text.split_at(entry.name_len as usize);
        Some(Field {
            known: entry.known,
            name,
            value,
        })
    }

    /// Adds a field as the newest entry, and evicts old ones to make room.
    pub(crate) fn insert(&mut self, field: Field<'_>) {
        self.version += 1;
        let text_len = field.name.len() + field.value.len();
        let size = text_len + ENTRY_OVERHEAD;
        let size_max = TABLE_SIZE - self.reduction;
        self.evict(size_max.saturating_sub(size));
        if size > size_max {
            return;
        }
        // The text of evicted entries is removed when as much again has been added. So each byte moves once on average.
        if self.text.len() + text_len > 2 * TABLE_SIZE {
            self.compact();
        }
        self.entries.push_back(Entry {
            known: field.known,
            start: self.text.len() as u32,
            name_len: field.name.len() as u32,
            value_len: field.value.len() as u32,
        });
        self.text.extend_from_slice(field.name);
        self.text.extend_from_slice(field.value);
        self.size += size;
    }

    /// Changes the limit. Fails if the client chooses more than the server has offered.
    pub(crate) fn resize(&mut self, size_max: usize) -> Option<()> {
        self.reduction = TABLE_SIZE.checked_sub(size_max)?;
        self.version += 1;
        self.evict(size_max);
        Some(())
    }

    fn evict(&mut self, size_max: usize) {
        while self.size > size_max
            && let Some(entry) = self.entries.pop_front()
        {
            self.size -= entry.text_len() + ENTRY_OVERHEAD;
        }
        if self.entries.is_empty() {
            self.text.clear();
        }
    }

    fn compact(&mut self) {
        let start = self.entries.front().map_or(0, |entry| entry.start);
        self.text.drain(..start as usize);
        self.entries.iter_mut().for_each(|entry| entry.start -= start);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field<'a>(name: &'a str, value: &'a str) -> Field<'a> {
        Field {
            known: Known::Other,
            name: name.as_bytes(),
            value: value.as_bytes(),
        }
    }

    fn names(table: &DynamicTable) -> Vec<String> {
        let name = |index| Some(String::from_utf8(table.get(index)?.name.to_vec()).unwrap());
        (62..).map_while(name).collect()
    }

    #[test]
    fn slots_of_static_fields_are_those_of_their_names() {
        for (known, name, value) in STATIC {
            let value = if name == "te" { "trailers" } else { value };
            assert_eq!(
                known,
                Known::classify(name.as_bytes(), value.as_bytes()),
                "{name}"
            );
        }
    }

    #[test]
    fn old_entries_are_evicted() {
        let mut table = DynamicTable::default();
        let value = "v".repeat(1000 - ENTRY_OVERHEAD - 1);
        for name in ["a", "b", "c", "d", "e"] {
            table.insert(field(name, &value));
        }
        assert_eq!(names(&table), ["e", "d", "c", "b"]);
        table.resize(2500).unwrap();
        assert_eq!(names(&table), ["e", "d"]);
        // An entry that is larger than the table empties it.
        table.insert(field("f", &value.repeat(3)));
        assert!(names(&table).is_empty());
        assert!(table.resize(TABLE_SIZE + 1).is_none());
    }

    /// Catches: the text of entries is mixed up or grows when old text is removed.
    #[test]
    fn text_stays_bounded_and_correct() {
        let mut table = DynamicTable::default();
        for number in 0..5000 {
            let value = number.to_string().repeat(number % 40);
            table.insert(field("name", &value));
            assert_eq!(table.get(62).unwrap().value, value.as_bytes());
            assert!(table.text.len() <= 2 * TABLE_SIZE && table.size <= TABLE_SIZE);
        }
        let oldest = 61 + table.entries.len();
        assert_eq!(table.get(oldest).unwrap().name, b"name");
        assert!(table.get(oldest + 1).is_none() && table.get(0).is_none());
    }
}
