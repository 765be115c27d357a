//! The cached rows: an ordered map in pages, which the writer changes in place.
//!
//! It has only the newest row of each key. Rows and pages carry the number of the batch that changed them, so that a
//! reader of an older state knows what to ask the engine for.

use bytes::Bytes;
use prost::encoding::encoded_len_varint;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

/// Rows at which a page is split. A scan takes the lock once per page. The writer copies a page that a scan holds.
const PAGE_ROWS_MAX: usize = if cfg!(test) { 4 } else { 64 };
/// Memory of a row besides its bytes: its entry in a page that is partly full, reference counts, and rounding.
pub(super) const ROW_OVERHEAD_BYTES: usize = 96;
/// Memory of a page besides its fence and entries.
const PAGE_OVERHEAD_BYTES: usize = 256;

/// A row of `current`.
#[derive(Clone)]
pub(super) struct Entry {
    pub row: Arc<[u8]>,
    /// Number of the batch that wrote it.
    pub written: u64,
    key_start: u32,
    key_len: u32,
}

impl Entry {
    /// Copies a row. Fails unless it starts with `key`, as every KeyValue does.
    pub fn new(key: &[u8], row: &[u8], written: u64) -> storage::Result<Entry> {
        let key_start = 1 + encoded_len_varint(key.len() as u64);
        let has_key = row.get(key_start..).is_some_and(|rest| rest.starts_with(key));
        match u32::try_from(key.len()) {
            Ok(key_len) if has_key => Ok(Entry {
                row: row.into(),
                written,
                key_start: key_start as u32,
                key_len,
            }),
            _ => Err(storage::Error::Corrupt(
                "a row of current contains another key".into(),
            )),
        }
    }

    pub fn key(&self) -> &[u8] {
        &self.row[self.key_start as usize..][..self.key_len as usize]
    }

    fn bytes(&self) -> usize {
        self.row.len() + ROW_OVERHEAD_BYTES
    }
}

/// The rows from one fence to the next.
#[derive(Clone)]
pub(super) struct Page {
    pub entries: Vec<Entry>,
    /// A hash of each entry's key. With it, a lookup reads one row from memory, where a binary search reads five.
    tags: [u8; PAGE_ROWS_MAX],
    /// The last batch that removed a row between the fences.
    pub removed: u64,
    /// Fence of the next page.
    pub end: Option<Bytes>,
}

impl Default for Page {
    fn default() -> Page {
        Page::for_scan(Vec::new())
    }
}

impl Page {
    /// Returns a page of any length that does not support [`Page::find`].
    pub fn for_scan(entries: Vec<Entry>) -> Page {
        Page {
            entries,
            tags: [0; PAGE_ROWS_MAX],
            removed: 0,
            end: None,
        }
    }

    /// Returns the position of `key`.
    pub fn find(&self, key: &[u8]) -> Option<usize> {
        let wanted = tag(key);
        self.tags
            .iter()
            .zip(&self.entries)
            .position(|(tag, entry)| *tag == wanted && entry.key() == key)
    }

    /// Returns the number of keys below `key`.
    pub fn rank(&self, key: &[u8]) -> usize {
        self.entries.partition_point(|entry| entry.key() < key)
    }
}

/// Keys that were chosen to collide cost at most one comparison with each row of a page.
fn tag(key: &[u8]) -> u8 {
    crc32c::crc32c(key) as u8
}

/// All rows of `current`.
#[derive(Default)]
pub(super) struct Table {
    /// The keys below the first fence.
    first: Arc<Page>,
    /// By fence, the lowest key that a page can have.
    pages: BTreeMap<Bytes, Arc<Page>>,
    bytes: usize,
}

impl Table {
    /// Returns the memory in use.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the last page that can have keys up to `high`, and its fence.
    pub fn page(&self, high: Bound<&[u8]>) -> (Option<&Bytes>, &Arc<Page>) {
        let last = self.pages.range::<[u8], _>((Bound::Unbounded, high)).next_back();
        last.map_or((None, &self.first), |(fence, page)| (Some(fence), page))
    }

    fn page_mut(&mut self, key: &[u8]) -> &mut Page {
        let last = self
            .pages
            .range_mut::<[u8], _>((Bound::Unbounded, Bound::Included(key)))
            .next_back();
        Arc::make_mut(last.map_or(&mut self.first, |(_, page)| page))
    }

    pub fn insert(&mut self, entry: Entry) {
        self.bytes += entry.bytes();
        let page = self.page_mut(entry.key());
        if let Some(at) = page.find(entry.key()) {
            let replaced = std::mem::replace(&mut page.entries[at], entry);
            self.bytes -= replaced.bytes();
            return;
        }
        let at = page.rank(entry.key());
        page.tags.copy_within(at..page.entries.len(), at + 1);
        page.tags[at] = tag(entry.key());
        page.entries.insert(at, entry);
        if page.entries.len() == PAGE_ROWS_MAX {
            let entries = page.entries.split_off(PAGE_ROWS_MAX / 2);
            page.entries.shrink_to_fit();
            let fence = Bytes::copy_from_slice(entries[0].key());
            let mut tags = page.tags;
            tags.copy_within(PAGE_ROWS_MAX / 2.., 0);
            let upper = Page {
                tags,
                entries,
                removed: page.removed,
                end: page.end.replace(fence.clone()),
            };
            self.bytes += fence.len() + PAGE_OVERHEAD_BYTES;
            self.pages.insert(fence, Arc::new(upper));
        }
    }

    pub fn remove(&mut self, key: &[u8], batch: u64) {
        let page = self.page_mut(key);
        let Some(at) = page.find(key) else { return };
        page.tags.copy_within(at + 1.., at);
        page.removed = batch;
        let removed = page.entries.remove(at);
        page.entries.shrink_to(2 * page.entries.len());
        self.bytes -= removed.bytes();
        if let (Some(fence), page) = self.page(Bound::Included(key))
            && page.entries.is_empty()
        {
            let (fence, end) = (fence.clone(), page.end.clone());
            self.pages.remove(&fence);
            self.bytes -= fence.len() + PAGE_OVERHEAD_BYTES;
            let lower = self.page_mut(key);
            (lower.removed, lower.end) = (batch, end);
        }
    }
}
