//! Checks that every page of a database is used exactly once, like bbolt's own check.

use crate::database::{BboltReader, Progress, Rows};
use crate::pages::PageType;
use crate::{Error, Result};

impl BboltReader {
    /// Like [`BboltReader::check`], with a callback for the progress.
    pub fn check_with_progress(&self, progress: Progress) -> Result<Vec<String>> {
        let mut reader = self.observed(progress)?;
        reader.passes = 2;
        reader.check()
    }

    /// Like [`BboltReader::check_with_progress`], for a database that is restored next. The restore checks the rows of
    /// the bucket `key`.
    pub fn check_before_restore(&self, progress: Progress) -> Result<Vec<String>> {
        self.observed(progress)?.check_without_rows_of(Some(b"key"))
    }

    /// Reads the whole database. Returns the inconsistencies, worded as in bbolt. Returns an error if contents cannot
    /// be read.
    pub fn check(&self) -> Result<Vec<String>> {
        self.check_without_rows_of(None)
    }

    fn check_without_rows_of(&self, skipped: Option<&[u8]>) -> Result<Vec<String>> {
        let pages = usize::try_from(self.meta().pages).map_err(|_| Error::NoDatabase)?;
        let mut check = Check {
            database: self,
            reached: Bits::new(pages),
            free: Bits::new(pages),
            errors: Vec::new(),
        };
        check.reached.set(0);
        check.reached.set(1);
        if let Some(list) = self.meta().free_list {
            let page = self.page(list)?;
            if page.kind() != PageType::FreeList {
                return Err(page.corrupt("expected the free list"));
            }
            check.mark_used(list, self.page_span(&page));
            for id in page.free()? {
                if check.free.set(id as usize) {
                    check.errors.push(format!("page {id}: already freed"));
                }
            }
        }
        check.tree(self.meta().root)?;
        for id in 0..pages {
            let (reached, free) = (check.reached.has(id), check.free.has(id));
            // Without a free list, all unreachable pages are free.
            if !reached && !free && self.meta().free_list.is_some() {
                check.errors.push(format!("page {id}: unreachable unfreed"));
            }
        }
        // Reading the rows checks their order.
        for name in self.buckets()? {
            if skipped == Some(&name) {
                continue;
            }
            let mut rows = self.bucket(&name)?;
            while rows.next()?.is_some() {}
        }
        Ok(check.errors)
    }
}

struct Check<'a> {
    database: &'a BboltReader,
    reached: Bits,
    free: Bits,
    errors: Vec<String>,
}

impl Check<'_> {
    /// Marks pages as used. Returns whether none of them was used before.
    fn mark_used(&mut self, page: u64, span: u64) -> bool {
        let mut first = true;
        for id in page..page + span {
            if self.reached.set(id as usize) {
                self.errors.push(format!("page {id}: multiple references"));
                first = false;
            }
            if self.free.has(id as usize) {
                self.errors.push(format!("page {id}: reachable freed"));
            }
        }
        first
    }

    /// Marks all pages below `root`, including those of nested buckets.
    fn tree(&mut self, root: u64) -> Result<()> {
        let mut pending = vec![root];
        while let Some(id) = pending.pop() {
            let page = self.database.page(id)?;
            // Its children were already visited. Following them again would never end if there is a cycle.
            if !self.mark_used(id, self.database.page_span(&page)) {
                continue;
            }
            let children = pending.len();
            for at in 0..page.count() {
                match page.kind() {
                    PageType::Branch => pending.push(page.child(at)?.1),
                    PageType::Leaf => {
                        let element = page.element(at)?;
                        if element.is_bucket {
                            match crate::page::number(element.value, 0) {
                                Some(0) => drop(Rows::of_bucket(self.database, element.value)?),
                                Some(root) => pending.push(root),
                                None => return Err(page.corrupt("bucket has no root page")),
                            }
                        }
                    }
                    PageType::Meta | PageType::FreeList => {
                        return Err(page.corrupt("expected a branch or leaf page"));
                    }
                }
            }
            // The first child comes next, so that the file is mostly read forwards, and the kernel can read ahead.
            pending[children..].reverse();
        }
        Ok(())
    }
}

/// One bit per page.
struct Bits {
    words: Vec<u64>,
    len: usize,
}

impl Bits {
    fn new(len: usize) -> Bits {
        Bits {
            words: vec![0; len.div_ceil(64)],
            len,
        }
    }

    /// Sets a bit and returns whether it was set. Ignores positions beyond the end.
    fn set(&mut self, at: usize) -> bool {
        if at >= self.len {
            return false;
        }
        let (word, bit) = (&mut self.words[at / 64], 1 << (at % 64));
        let was = *word & bit != 0;
        *word |= bit;
        was
    }

    fn has(&self, at: usize) -> bool {
        at < self.len && self.words[at / 64] & 1 << (at % 64) != 0
    }
}
