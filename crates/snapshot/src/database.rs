//! Reads bbolt databases: those of etcd, copies of them, and our backups.
//!
//! The file may be corrupt, or not a database at all. Every page is validated before use, and rows must be in order. So
//! a wrong number ends in an error that names the page, not in a loop or a wrong row.

use crate::page::{Header, Page, corrupt, number};
use crate::pages::{HEADER_BYTES, MAGIC, PageType, VERSION, fnv_1a};
use crate::{Error, Result};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

/// Maximum page size that bbolt supports.
const PAGE_BYTES_MAX: usize = 1 << 16;
const PAGE_BYTES_MIN: usize = 1 << 10;
/// Maximum height of a tree. A valid tree of this height would have more rows than there are atoms.
const HEIGHT_MAX: usize = 64;
/// Page id that stands for a missing free list.
const NO_FREE_LIST: u64 = u64::MAX;

/// Callback for the progress: bytes read and total bytes.
pub type Progress = Box<dyn Fn(u64, u64) + Send + Sync>;

/// Begins the step with this label. It lasts until its callback is dropped, which a step of unknown size never calls.
pub type Steps = fn(&'static str) -> Progress;

/// Reader of a bbolt database file.
pub struct BboltReader {
    file: File,
    page_bytes: usize,
    meta: Meta,
    progress: Option<Progress>,
    /// Bytes of the pages read since the callback was set. Their order in the file says nothing about the progress.
    read: AtomicU64,
    /// Number of times that the observed work reads each page.
    pub(crate) passes: u64,
}

/// Contents of a meta page. Of the first two pages, the valid one with the higher transaction id is used.
#[derive(Clone, Copy)]
pub(crate) struct Meta {
    pub(crate) root: u64,
    pub(crate) free_list: Option<u64>,
    /// Number of pages in the file.
    pub(crate) pages: u64,
    transaction: u64,
}

impl BboltReader {
    /// Opens a file. Ignores data after the last page, such as the hash of a snapshot.
    ///
    /// Fails if the file is not a database, or is shorter than its meta page says.
    pub fn open(path: &Path) -> Result<BboltReader> {
        BboltReader::read(File::open(path).map_err(Error::Read)?)
    }

    /// Like [`BboltReader::open`], for an open file.
    pub fn read(file: File) -> Result<BboltReader> {
        let len = file.metadata().map_err(Error::Read)?.len();
        let first = meta_at(&file, 0);
        // If the first page is invalid, the page size is unknown, and so is the position of the second page.
        let sizes = std::iter::successors(Some(PAGE_BYTES_MIN), |size| Some(size * 2));
        let second = match first {
            Some((size, _)) => meta_at(&file, size as u64),
            None => sizes
                .take_while(|size| *size <= PAGE_BYTES_MAX)
                .find_map(|size| meta_at(&file, size as u64).filter(|(found, _)| *found == size)),
        };
        let newest = [first, second]
            .into_iter()
            .flatten()
            .max_by_key(|(_, meta)| meta.transaction);
        let Some((page_bytes, meta)) = newest else {
            return Err(crate::placeholder::explain(&file).unwrap_or(Error::NoDatabase));
        };
        let needed = meta.pages.checked_mul(page_bytes as u64);
        if needed.is_none_or(|needed| needed > len) {
            return Err(Error::Database(format!(
                "expected {} pages of {page_bytes} bytes, but the file ends after {len} bytes",
                meta.pages
            )));
        }
        Ok(BboltReader {
            file,
            page_bytes,
            meta,
            progress: None,
            passes: 1,
            read: AtomicU64::new(0),
        })
    }

    /// Sets a callback for the progress of reading rows.
    pub fn with_progress(mut self, progress: Progress) -> BboltReader {
        self.progress = Some(progress);
        self.read = AtomicU64::new(0);
        self
    }

    /// Returns another reader of the same file, with its own callback for the progress.
    pub fn observed(&self, progress: Progress) -> Result<BboltReader> {
        Ok(BboltReader {
            file: self.file.try_clone().map_err(Error::Read)?,
            page_bytes: self.page_bytes,
            meta: self.meta,
            progress: Some(progress),
            passes: 1,
            read: AtomicU64::new(0),
        })
    }

    /// Returns the size of all pages in bytes.
    pub fn bytes(&self) -> u64 {
        self.meta.pages * self.page_bytes as u64
    }

    /// Returns the names of all buckets, in order.
    pub fn buckets(&self) -> Result<Vec<Vec<u8>>> {
        let mut names = Vec::new();
        let mut rows = self.root()?;
        while let Some(row) = rows.advance()? {
            if !row.is_bucket {
                let name = row.key.escape_ascii().to_string();
                return Err(Error::Database(format!("row {name} is outside of all buckets")));
            }
            names.push(row.key.to_vec());
        }
        Ok(names)
    }

    /// Returns the rows of a bucket in key order; none if the bucket does not exist.
    pub fn rows(&self, bucket: &str) -> Result<Rows<'_>> {
        self.bucket(bucket.as_bytes())
    }

    pub(crate) fn bucket(&self, name: &[u8]) -> Result<Rows<'_>> {
        let mut rows = self.root()?;
        while let Some(row) = rows.advance()? {
            if row.is_bucket && row.key == name {
                return Rows::of_bucket(self, row.value);
            }
        }
        Ok(Rows::none(self))
    }

    /// Returns the value of a key.
    pub fn get(&self, bucket: &str, key: &[u8]) -> Result<Option<Vec<u8>>> {
        let mut rows = self.rows(bucket)?;
        while let Some((found, value)) = rows.next()? {
            if found >= key {
                return Ok((found == key).then(|| value.to_vec()));
            }
        }
        Ok(None)
    }

    /// Returns the last key of a bucket without reading the others.
    pub(crate) fn last_key(&self, bucket: &str) -> Result<Option<Vec<u8>>> {
        let mut rows = self.rows(bucket)?;
        let mut height = 0;
        while let Some((page, _)) = rows.path.pop() {
            let Some(last) = page.count().checked_sub(1) else {
                return Ok(None);
            };
            match page.kind() {
                PageType::Leaf => return Ok(Some(page.element(last)?.key.to_vec())),
                PageType::Branch => {
                    let (_, child) = page.child(last)?;
                    height += 1;
                    if height == HEIGHT_MAX {
                        return Err(corrupt(child, "tree is too high or has a cycle"));
                    }
                    rows.path.push((self.page(child)?, 0));
                }
                PageType::Meta | PageType::FreeList => {
                    return Err(page.corrupt("expected a branch or leaf page"));
                }
            }
        }
        Ok(None)
    }

    pub(crate) fn root(&self) -> Result<Rows<'_>> {
        Rows::of_page(self, self.meta.root)
    }

    pub(crate) fn meta(&self) -> &Meta {
        &self.meta
    }

    /// Reads a page with its overflow pages.
    pub(crate) fn page(&self, id: u64) -> Result<Page> {
        if id < 2 || id >= self.meta.pages {
            return Err(corrupt(id, "reference to an invalid page id"));
        }
        let at = id * self.page_bytes as u64;
        let mut bytes = vec![0; self.page_bytes];
        self.file.read_exact_at(&mut bytes, at).map_err(Error::Read)?;
        let header = Header::parse(&bytes).ok_or(Error::NoDatabase)?;
        if header.id != id {
            return Err(corrupt(id, format!("header has page id {}", header.id)));
        }
        let pages = u64::from(header.overflow) + 1;
        if pages > self.meta.pages - id {
            return Err(corrupt(id, "overflow pages are beyond the end of the file"));
        }
        bytes.resize(pages as usize * self.page_bytes, 0);
        let (overflow, overflow_at) = (&mut bytes[self.page_bytes..], at + self.page_bytes as u64);
        self.file
            .read_exact_at(overflow, overflow_at)
            .map_err(Error::Read)?;
        if let Some(progress) = &self.progress {
            let len = bytes.len() as u64;
            let read = self.read.fetch_add(len, Ordering::Relaxed) + len;
            progress((read / self.passes).min(self.bytes()), self.bytes());
        }
        Page::new(id, bytes)
    }

    /// Returns the number of pages that a page occupies, including its overflow pages.
    pub(crate) fn page_span(&self, page: &Page) -> u64 {
        page.bytes_len().div_ceil(self.page_bytes) as u64
    }
}

/// Returns the page size and the meta page at this offset, if that is valid.
fn meta_at(file: &File, at: u64) -> Option<(usize, Meta)> {
    const BYTES: usize = 64;
    let mut page = [0; HEADER_BYTES + BYTES];
    file.read_exact_at(&mut page, at).ok()?;
    let header = Header::parse(&page)?;
    let meta = &page[HEADER_BYTES..];
    let word = |at: usize| Some(u32::from_le_bytes(*meta.get(at..)?.first_chunk()?));
    let page_bytes = word(8)? as usize;
    let valid = header.flags == PageType::Meta as u16
        && (word(0)?, word(4)?) == (MAGIC, VERSION)
        && number(meta, BYTES - 8)? == fnv_1a(&meta[..BYTES - 8])
        && page_bytes.is_power_of_two()
        && (PAGE_BYTES_MIN..=PAGE_BYTES_MAX).contains(&page_bytes);
    if !valid {
        return None;
    }
    let meta = Meta {
        root: number(meta, 16)?,
        free_list: Some(number(meta, 32)?).filter(|page| *page != NO_FREE_LIST),
        pages: number(meta, 40)?,
        transaction: number(meta, 48)?,
    };
    Some((page_bytes, meta))
}

/// Iterator over the rows of a bucket. Holds one page for each level of its tree.
pub struct Rows<'a> {
    database: &'a BboltReader,
    /// Pages from the root down, each with the index of its next element.
    path: Vec<(Page, usize)>,
    last_key: Option<Vec<u8>>,
}

pub(crate) struct Row<'a> {
    pub(crate) is_bucket: bool,
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
}

impl<'a> Rows<'a> {
    fn none(database: &'a BboltReader) -> Rows<'a> {
        Rows {
            database,
            path: Vec::new(),
            last_key: None,
        }
    }

    pub(crate) fn of_page(database: &'a BboltReader, root: u64) -> Result<Rows<'a>> {
        let mut rows = Rows::none(database);
        rows.path.push((database.page(root)?, 0));
        Ok(rows)
    }

    /// Returns the rows of the bucket with this `value`: the id of its root page and a sequence number. A small bucket
    /// has no pages, and its rows follow in the value itself.
    pub(crate) fn of_bucket(database: &'a BboltReader, value: &[u8]) -> Result<Rows<'a>> {
        match number(value, 0) {
            Some(0) => {
                let mut rows = Rows::none(database);
                let page = Page::new(0, value.get(HEADER_BYTES..).unwrap_or_default().to_vec())?;
                if page.kind() != PageType::Leaf {
                    return Err(page.corrupt("inline bucket is not a leaf"));
                }
                rows.path.push((page, 0));
                Ok(rows)
            }
            Some(root) => Rows::of_page(database, root),
            None => Err(Error::Database("bucket has no root page".into())),
        }
    }

    /// Returns the next row; `None` after the last. The slices are valid until the next call.
    #[expect(clippy::should_implement_trait, reason = "rows borrow from the iterator")]
    pub fn next(&mut self) -> Result<Option<(&[u8], &[u8])>> {
        match self.advance()? {
            Some(row) if row.is_bucket => {
                let name = row.key.escape_ascii().to_string();
                Err(Error::Database(format!("unexpected nested bucket {name}")))
            }
            Some(row) => Ok(Some((row.key, row.value))),
            None => Ok(None),
        }
    }

    pub(crate) fn advance(&mut self) -> Result<Option<Row<'_>>> {
        // Descends to the leaf with the next element, or leaves the tree.
        loop {
            let Some((page, at)) = self.path.last_mut() else {
                return Ok(None);
            };
            if *at == page.count() {
                self.path.pop();
                continue;
            }
            match page.kind() {
                PageType::Leaf => break,
                PageType::Branch => {
                    let (_, child) = page.child(*at)?;
                    *at += 1;
                    if self.path.len() == HEIGHT_MAX {
                        return Err(corrupt(child, "tree is too high or has a cycle"));
                    }
                    let child_page = self.database.page(child)?;
                    if child_page.count() == 0 {
                        return Err(corrupt(child, "empty page"));
                    }
                    self.path.push((child_page, 0));
                }
                PageType::Meta | PageType::FreeList => {
                    return Err(page.corrupt("expected a branch or leaf page"));
                }
            }
        }
        let Some((page, at)) = self.path.last_mut() else {
            return Ok(None);
        };
        let element = page.element(*at)?;
        *at += 1;
        // Requiring ascending keys also ends the iteration over a tree with a cycle.
        match &mut self.last_key {
            Some(last) if &last[..] >= element.key => {
                return Err(page.corrupt(format!("row {} is out of order", element.key.escape_ascii())));
            }
            Some(last) => {
                last.clear();
                last.extend_from_slice(element.key);
            }
            None => self.last_key = Some(element.key.to_vec()),
        }
        Ok(Some(Row {
            is_bucket: element.is_bucket,
            key: element.key,
            value: element.value,
        }))
    }
}
