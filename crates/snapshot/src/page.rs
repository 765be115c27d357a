//! A page of an untrusted database file. All its contents are validated.

use crate::pages::{HEADER_BYTES, PageType};
use crate::{Error, Result};
use std::ops::Range;

/// Size of an element in leaf and branch pages.
pub(crate) const ELEMENT_BYTES: usize = 16;
/// Flag of a leaf element that is a bucket.
const BUCKET: usize = 1;

/// A page with its overflow pages.
pub(crate) struct Page {
    /// Page id, for errors; 0 for an inline bucket.
    id: u64,
    kind: PageType,
    count: usize,
    /// Contents, including the header.
    bytes: Vec<u8>,
}

/// An element of a leaf page.
#[derive(Clone, Copy)]
pub(crate) struct Element<'a> {
    pub(crate) is_bucket: bool,
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
}

/// Header of a page.
#[derive(Clone, Copy)]
pub(crate) struct Header {
    pub(crate) id: u64,
    pub(crate) flags: u16,
    pub(crate) count: u16,
    pub(crate) overflow: u32,
}

impl Header {
    pub(crate) fn parse(bytes: &[u8]) -> Option<Header> {
        Some(Header {
            id: number(bytes, 0)?,
            flags: u16::from_le_bytes(*bytes.get(8..)?.first_chunk()?),
            count: u16::from_le_bytes(*bytes.get(10..)?.first_chunk()?),
            overflow: u32::from_le_bytes(*bytes.get(12..)?.first_chunk()?),
        })
    }
}

impl Page {
    /// Decodes a page. `bytes` begin with the header, and `id` is the position in the file.
    pub(crate) fn new(id: u64, bytes: Vec<u8>) -> Result<Page> {
        let header = Header::parse(&bytes).ok_or_else(|| corrupt(id, "truncated page header"))?;
        let kind = match header.flags {
            0x01 => PageType::Branch,
            0x02 => PageType::Leaf,
            0x10 => PageType::FreeList,
            flags => return Err(corrupt(id, format!("unknown page type {flags:#x}"))),
        };
        Ok(Page {
            id,
            kind,
            count: header.count.into(),
            bytes,
        })
    }

    pub(crate) fn kind(&self) -> PageType {
        self.kind
    }

    pub(crate) fn bytes_len(&self) -> usize {
        self.bytes.len()
    }

    /// Returns the number of elements in a leaf or branch page.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// Returns an element of a leaf page.
    pub(crate) fn element(&self, at: usize) -> Result<Element<'_>> {
        let corrupt = || self.corrupt(format!("element {at} is beyond the end of the page"));
        let start = HEADER_BYTES + at * ELEMENT_BYTES;
        let words = |offset| word(&self.bytes, start + offset).ok_or_else(corrupt);
        let (flags, relative_offset, key_len, value_len) = (words(0)?, words(4)?, words(8)?, words(12)?);
        let key = range(start, relative_offset, key_len);
        let value = range(key.end, 0, value_len);
        Ok(Element {
            is_bucket: flags & BUCKET != 0,
            key: self.bytes.get(key).ok_or_else(corrupt)?,
            value: self.bytes.get(value).ok_or_else(corrupt)?,
        })
    }

    /// Returns first key and page id of a child of a branch page.
    pub(crate) fn child(&self, at: usize) -> Result<(&[u8], u64)> {
        let corrupt = || self.corrupt(format!("child {at} is beyond the end of the page"));
        let start = HEADER_BYTES + at * ELEMENT_BYTES;
        let words = |offset| word(&self.bytes, start + offset).ok_or_else(corrupt);
        let key = range(start, words(0)?, words(4)?);
        let child = number(&self.bytes, start + 8).ok_or_else(corrupt)?;
        Ok((self.bytes.get(key).ok_or_else(corrupt)?, child))
    }

    /// Returns the page ids in a free list.
    pub(crate) fn free(&self) -> Result<Vec<u64>> {
        // If the count does not fit into the header, it precedes the list.
        const MANY: usize = 0xffff;
        let corrupt = || self.corrupt("free list is beyond the end of the page");
        let (start, count) = match self.count {
            MANY => {
                let count = number(&self.bytes, HEADER_BYTES).ok_or_else(corrupt)?;
                (HEADER_BYTES + 8, usize::try_from(count).map_err(|_| corrupt())?)
            }
            count => (HEADER_BYTES, count),
        };
        let len = count.checked_mul(8).ok_or_else(corrupt)?;
        let list = self.bytes.get(range(start, 0, len)).ok_or_else(corrupt)?;
        let ids = list.as_chunks::<8>().0.iter().filter_map(|id| number(id, 0));
        Ok(ids.collect())
    }

    pub(crate) fn corrupt(&self, what: impl Into<String>) -> Error {
        corrupt(self.id, what)
    }
}

pub(crate) fn corrupt(page: u64, what: impl Into<String>) -> Error {
    Error::Database(format!("page {page}: {}", what.into()))
}

/// Decodes a little-endian number of eight bytes.
pub(crate) fn number(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn word(bytes: &[u8], at: usize) -> Option<usize> {
    let word = u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?);
    usize::try_from(word).ok()
}

/// Saturates, because lengths from the file may overflow.
fn range(base: usize, offset: usize, len: usize) -> Range<usize> {
    let start = base.saturating_add(offset);
    start..start.saturating_add(len)
}
