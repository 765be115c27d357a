//! Writes a B+ tree from sorted rows, from the leaves up.
//!
//! ```text
//! leaf      elements: flags, 1 for a bucket (4), offset of the key from here (4), key length (4), value length (4);
//!           then keys, each followed by its value
//! branch    elements: offset of the key from here (4), key length (4), page id of the child (8); then keys
//! ```
//!
//! Each level collects one page. When a page is full, it is written, and its first key goes to the level above. An
//! element that is larger than a page is written with overflow pages. So are a few large rows together, if that saves
//! padding.

use crate::page::ELEMENT_BYTES;
use crate::pages::{HEADER_BYTES, PAGE_BYTES, PageType, PageWriter};
use crate::{Error, Result};
use std::io::Write;

/// Minimum number of children of a branch.
const CHILDREN_MIN: usize = 2;
/// Limits of a leaf whose rows share overflow pages. bbolt leaves up to four rows together as well.
const SHARING_ROWS_MAX: usize = 4;
const SHARING_BYTES_MAX: usize = 128 << 10;
/// Padding of less than this fraction of a leaf is not worth another row.
const PADDING_DIVISOR: usize = 16;

/// Writer of a tree. Holds one page for each level.
pub(crate) struct BTreeWriter {
    /// Levels from the leaves up. The last one is the current root.
    levels: Vec<Node>,
    last_key: Vec<u8>,
}

/// The unwritten page of a level.
struct Node {
    elements: Vec<Element>,
    /// Keys; in leaves, each followed by its value.
    data: Vec<u8>,
}

struct Element {
    key_len: u32,
    content: Content,
}

#[derive(Clone, Copy)]
enum Content {
    Value { flags: u32, len: u32 },
    Child(u64),
}

impl BTreeWriter {
    /// Creates a tree without rows.
    pub(crate) fn new() -> BTreeWriter {
        BTreeWriter {
            levels: vec![Node::new()],
            last_key: Vec::new(),
        }
    }

    /// Adds a row. Fails if its key is empty or not greater than the last one.
    pub(crate) fn put<W: Write>(
        &mut self,
        pages: &mut PageWriter<W>,
        key: &[u8],
        value: &[u8],
    ) -> Result<()> {
        self.put_flagged(pages, 0, key, value)
    }

    /// Adds the root page of another tree as a bucket.
    pub(crate) fn put_bucket<W: Write>(
        &mut self,
        pages: &mut PageWriter<W>,
        name: &[u8],
        root: u64,
    ) -> Result<()> {
        // Root page and sequence, which etcd does not use.
        let mut value = [0; 16];
        value[..8].copy_from_slice(&root.to_le_bytes());
        self.put_flagged(pages, 1, name, &value)
    }

    fn put_flagged<W: Write>(
        &mut self,
        pages: &mut PageWriter<W>,
        flags: u32,
        key: &[u8],
        value: &[u8],
    ) -> Result<()> {
        if key <= &self.last_key[..] {
            return Err(Error::Corrupt(format!(
                "row {} is out of order",
                key.escape_ascii()
            )));
        }
        self.last_key.clear();
        self.last_key.extend_from_slice(key);
        let leaf = &self.levels[0];
        let row_len = key.len() + value.len();
        if !leaf.elements.is_empty() && !leaf.has_room(row_len) && !leaf.shares_with(row_len) {
            self.close(pages, 0, leaf.elements.len())?;
        }
        let len = length(value)?;
        self.levels[0].push(key, value, Content::Value { flags, len })
    }

    /// Writes the remaining pages and returns the id of the root page.
    pub(crate) fn finish<W: Write>(mut self, pages: &mut PageWriter<W>) -> Result<u64> {
        let mut level = 0;
        while level + 1 < self.levels.len() {
            self.close(pages, level, self.levels[level].elements.len())?;
            level += 1;
        }
        let root = &mut self.levels[level];
        root.write(pages, BTreeWriter::kind(level), root.elements.len())
    }

    fn kind(level: usize) -> PageType {
        if level == 0 {
            PageType::Leaf
        } else {
            PageType::Branch
        }
    }

    /// Writes the first `count` elements of a level as a page, and adds that to the level above.
    fn close<W: Write>(&mut self, pages: &mut PageWriter<W>, level: usize, count: usize) -> Result<()> {
        let node = &mut self.levels[level];
        let first_key = node.first_key().to_vec();
        let page = node.write(pages, BTreeWriter::kind(level), count)?;
        self.add_child(pages, level + 1, &first_key, page)
    }

    fn add_child<W: Write>(
        &mut self,
        pages: &mut PageWriter<W>,
        level: usize,
        key: &[u8],
        page: u64,
    ) -> Result<()> {
        if level == self.levels.len() {
            self.levels.push(Node::new());
        }
        let branch = &self.levels[level];
        let children = branch.elements.len();
        if !branch.has_room(key.len()) && children > CHILDREN_MIN {
            // Keeps one child: the new one may be the last, and a branch needs at least two.
            self.close(pages, level, children - 1)?;
        }
        self.levels[level].push(key, &[], Content::Child(page))
    }
}

impl Node {
    fn new() -> Node {
        Node {
            elements: Vec::new(),
            data: Vec::with_capacity(PAGE_BYTES),
        }
    }

    fn bytes(&self) -> usize {
        HEADER_BYTES + ELEMENT_BYTES * self.elements.len() + self.data.len()
    }

    fn has_room(&self, data_len: usize) -> bool {
        self.bytes() + ELEMENT_BYTES + data_len <= PAGE_BYTES
    }

    /// Returns whether a leaf of large rows should take another one, instead of being padded.
    fn shares_with(&self, data_len: usize) -> bool {
        let bytes = self.bytes();
        self.elements.len() < SHARING_ROWS_MAX
            && bytes > PAGE_BYTES / 2
            && bytes + data_len <= SHARING_BYTES_MAX
            && bytes.next_multiple_of(PAGE_BYTES) - bytes > bytes / PADDING_DIVISOR
    }

    fn push(&mut self, key: &[u8], value: &[u8], content: Content) -> Result<()> {
        self.elements.push(Element {
            key_len: length(key)?,
            content,
        });
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
        Ok(())
    }

    fn first_key(&self) -> &[u8] {
        let len = self.elements.first().map_or(0, |first| first.key_len);
        &self.data[..len as usize]
    }

    /// Writes the first `count` elements as a page and removes them.
    fn write<W: Write>(&mut self, pages: &mut PageWriter<W>, kind: PageType, count: usize) -> Result<u64> {
        let mut table = Vec::with_capacity(ELEMENT_BYTES * count);
        let mut offset = ELEMENT_BYTES * count;
        for element in self.elements.drain(..count) {
            let relative_offset = ((offset - table.len()) as u32).to_le_bytes();
            let key_len = element.key_len.to_le_bytes();
            match element.content {
                Content::Value { flags, len } => {
                    let words = [flags.to_le_bytes(), relative_offset, key_len, len.to_le_bytes()];
                    table.extend(words.as_flattened());
                    offset += len as usize;
                }
                Content::Child(page) => {
                    table.extend([relative_offset, key_len].as_flattened());
                    table.extend(page.to_le_bytes());
                }
            }
            offset += element.key_len as usize;
        }
        let data_len = offset - ELEMENT_BYTES * count;
        let page = pages.append(kind, count as u16, &[&table, &self.data[..data_len]])?;
        self.data.drain(..data_len);
        Ok(page)
    }
}

/// Returns the length. Fails above bbolt's limit for values, which no request can reach.
fn length(bytes: &[u8]) -> Result<u32> {
    match i32::try_from(bytes.len()) {
        Ok(len) => Ok(len as u32),
        Err(_) => Err(Error::Corrupt("a row is larger than 2 GiB".into())),
    }
}
