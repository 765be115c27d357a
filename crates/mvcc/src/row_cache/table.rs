//! The cached rows: an ordered map in pages, which the writer changes in place.
//!
//! It has only the newest row of each key. Rows and pages carry the number of the batch that changed them, so that a
//! reader of an older state knows what to ask the engine for.

use super::ROWS_PER_LOCK;
use super::fences::FenceMap;
use bytes::Bytes;
use prost::encoding::encoded_len_varint;
use std::hint::black_box;
use std::ops::Bound;
use std::sync::Arc;

/// Rows at which a page is split. A scan takes the lock once per page. The writer copies a page that a scan holds.
const PAGE_ROWS_MAX: usize = if cfg!(test) { 4 } else { 64 };
/// Memory of a row besides its bytes: its entry in a page that is partly full, reference counts, and rounding.
const ROW_OVERHEAD_BYTES: usize = 96;
/// Memory of a page besides its fence and entries.
const PAGE_OVERHEAD_BYTES: usize = 256;

/// Distance between the rows that a search compares first.
const RANK_STRIDE: usize = PAGE_ROWS_MAX.isqrt();

const CACHE_LINE_BYTES: usize = 64;
/// The processor reads ahead by itself in longer rows.
const WARMED_LINES_MAX: usize = 8;

/// The upper end of a range of keys.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum End {
    Before(Bytes),
    Unbounded,
}

impl Default for End {
    fn default() -> End {
        End::Before(Bytes::new())
    }
}

impl End {
    pub(crate) fn is_after(&self, key: &[u8]) -> bool {
        match self {
            End::Before(end) => key < &end[..],
            End::Unbounded => true,
        }
    }

    pub(super) fn key(&self) -> Option<&Bytes> {
        match self {
            End::Before(end) => Some(end),
            End::Unbounded => None,
        }
    }
}

/// A row of `current`.
#[derive(Clone)]
pub(super) struct Entry {
    pub(crate) row: Arc<[u8]>,
    /// Number of the batch that wrote it.
    pub(crate) written: u64,
    key_len: u32,
    /// Length that counts as used memory. It includes a value that is still to be loaded.
    reserved: u32,
}

impl Entry {
    /// Copies a row. Fails unless it starts with `key`, as every KeyValue does.
    pub(super) fn new(key: &[u8], row: &[u8], written: u64) -> storage::Result<Entry> {
        let key_start = 1 + encoded_len_varint(key.len() as u64);
        let has_key = row.get(key_start..).is_some_and(|rest| rest.starts_with(key));
        match u32::try_from(key.len()) {
            Ok(key_len) if has_key => Ok(Entry {
                row: row.into(),
                written,
                key_len,
                reserved: row.len() as u32,
            }),
            _ => Err(storage::Error::Corrupt(
                "a row of current contains another key".into(),
            )),
        }
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.row[1 + encoded_len_varint(self.key_len.into())..][..self.key_len as usize]
    }

    pub(crate) fn reserve(&mut self, len: u64) {
        self.reserved = len as u32;
    }

    pub(crate) fn bytes(&self) -> usize {
        self.reserved as usize + ROW_OVERHEAD_BYTES
    }
}

/// The rows from one fence to the next.
#[derive(Clone)]
pub(super) struct Page {
    pub(crate) entries: Vec<Entry>,
    /// A hash of each entry's key. With it, a lookup reads one row from memory, where a binary search reads five.
    tags: [u8; PAGE_ROWS_MAX],
    /// The last batch that removed a row between the fences.
    pub(crate) removed: u64,
    /// Fence of the next page.
    pub(crate) end: Option<Bytes>,
}

impl Default for Page {
    fn default() -> Page {
        Page::for_scan(Vec::new())
    }
}

impl Page {
    /// Returns a page of any length that does not support [`Page::find`].
    pub(crate) fn for_scan(entries: Vec<Entry>) -> Page {
        Page {
            entries,
            tags: [0; PAGE_ROWS_MAX],
            removed: 0,
            end: None,
        }
    }

    /// Returns the position of `key`.
    pub(crate) fn find(&self, key: &[u8]) -> Option<usize> {
        let wanted = tag(key);
        self.tags
            .iter()
            .zip(&self.entries)
            .position(|(tag, entry)| *tag == wanted && entry.key() == key)
    }

    /// Returns the number of keys below `key`.
    pub(crate) fn rank(&self, key: &[u8]) -> usize {
        // A binary search would wait for six rows, one after the other. In each of these two steps, the processor waits
        // for all rows at once.
        let touch = |entry: &Entry| _ = black_box(entry.row.first().copied());
        self.entries.iter().step_by(RANK_STRIDE).for_each(touch);
        let groups = self.entries.chunks(RANK_STRIDE);
        let below = groups.take_while(|group| group[0].key() < key).count();
        let start = below.saturating_sub(1) * RANK_STRIDE;
        let group = &self.entries[start..self.entries.len().min(below * RANK_STRIDE)];
        group.iter().for_each(touch);
        start + group.partition_point(|entry| entry.key() < key)
    }
}

/// Keys that were chosen to collide cost at most one comparison with each row of a page.
fn tag(key: &[u8]) -> u8 {
    crc32c::crc32c(key) as u8
}

/// The rows of `current` up to some key.
#[derive(Default)]
pub(super) struct Table {
    /// The keys below the first fence.
    first: Arc<Page>,
    /// By fence, the lowest key that a page can have.
    pages: FenceMap<Arc<Page>>,
    bytes: usize,
    /// Rows from here on are not cached, or are being loaded.
    end: End,
}

impl Table {
    /// Returns the memory in use.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn end(&self) -> &End {
        &self.end
    }

    /// Moves the end up, after the rows before it were inserted as of `batch`.
    pub(crate) fn extend(&mut self, end: End, batch: u64) {
        let Some(start) = std::mem::replace(&mut self.end, end).key().cloned() else {
            return;
        };
        // Older snapshots may have other keys.
        self.page_mut(&start).removed = batch;
        for (_, page) in self
            .pages
            .iter_back_mut()
            .take_while(|(fence, _)| **fence > start)
        {
            Arc::make_mut(page).removed = batch;
        }
    }

    /// Removes the last page, and moves the end down to its fence.
    pub(crate) fn evict_last(&mut self) -> Arc<Page> {
        let (fence, page) = match self.pages.remove_floor(Bound::Unbounded) {
            Some((fence, page)) => {
                self.bytes -= fence.len() + PAGE_OVERHEAD_BYTES;
                self.page_mut(&fence).end = None;
                (fence, page)
            }
            None => (Bytes::new(), std::mem::take(&mut self.first)),
        };
        self.bytes -= page.entries.iter().map(Entry::bytes).sum::<usize>();
        self.end = End::Before(fence);
        page
    }

    /// Replaces a row by the same one with its value, if `is_same` accepts the cached row.
    pub(crate) fn complete(&mut self, entry: Entry, is_same: impl FnOnce(&[u8]) -> bool) {
        let page = self.page_mut(entry.key());
        if let Some(at) = page
            .find(entry.key())
            .filter(|at| is_same(&page.entries[*at].row))
        {
            page.entries[at].row = entry.row;
        }
    }

    /// Returns the last page that can have keys up to `high`, and its fence.
    pub(crate) fn page(&self, high: Bound<&[u8]>) -> (Option<&Bytes>, &Arc<Page>) {
        let last = self.pages.floor(high);
        last.map_or((None, &self.first), |(fence, page)| (Some(fence), page))
    }

    /// Touches the memory that lookups of `keys` will need. Each lookup is a chain of cache misses. In these short loops,
    /// the processor waits for one link of all chains at once.
    pub(crate) fn warm(&self, keys: &[&[u8]]) {
        let mut pages = [&self.first; ROWS_PER_LOCK];
        let mut entries: [Option<&Entry>; ROWS_PER_LOCK] = [None; ROWS_PER_LOCK];
        for (page, key) in pages.iter_mut().zip(keys) {
            *page = self.page(Bound::Included(key)).1;
        }
        for page in pages.iter().take(keys.len()) {
            black_box((
                Arc::strong_count(page),
                page.tags[0],
                page.tags[PAGE_ROWS_MAX - 1],
                page.entries.len(),
            ));
        }
        for ((entry, page), key) in entries.iter_mut().zip(pages).zip(keys) {
            let wanted = tag(key);
            *entry = page
                .tags
                .iter()
                .position(|tag| *tag == wanted)
                .and_then(|at| page.entries.get(at));
        }
        for entry in entries.iter().flatten() {
            black_box(entry.row.len());
        }
        for entry in entries.iter().flatten() {
            black_box(Arc::strong_count(&entry.row));
        }
        for entry in entries.iter().flatten() {
            let lines = entry
                .row
                .iter()
                .rev()
                .step_by(CACHE_LINE_BYTES)
                .take(WARMED_LINES_MAX);
            black_box(lines.fold(0, |all, byte| all ^ byte));
        }
    }

    fn page_mut(&mut self, key: &[u8]) -> &mut Page {
        Arc::make_mut(self.pages.floor_mut(key).unwrap_or(&mut self.first))
    }

    pub(crate) fn insert(&mut self, entry: Entry) {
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

    pub(crate) fn remove(&mut self, key: &[u8], batch: u64) {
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
            self.pages.remove_floor(Bound::Included(&fence));
            self.bytes -= fence.len() + PAGE_OVERHEAD_BYTES;
            let lower = self.page_mut(key);
            (lower.removed, lower.end) = (batch, end);
        }
    }
}
