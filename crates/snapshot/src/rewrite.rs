//! Copies a database without its unused space.

use crate::Result;
use crate::database::BboltReader;
use crate::pages::{FileLayout, PageWriter};
use crate::tree::BTreeWriter;
use std::io::{Seek, Write};

impl BboltReader {
    /// Writes a copy without free pages to the start of `out`, which should be empty. The storage version becomes
    /// `version`; `None` keeps it, and an empty one removes it. Does not sync to disk.
    pub fn rewrite(&self, out: &mut (impl Write + Seek), version: Option<&str>) -> Result<()> {
        // `out` can seek, so the meta pages are overwritten at the end, when their contents are known.
        let mut pages = PageWriter::begin(&mut *out, FileLayout::default())?;
        let mut root = BTreeWriter::new();
        for name in self.buckets()? {
            let mut tree = BTreeWriter::new();
            let mut put = |key: &[u8], value: &[u8]| tree.put(&mut pages, key, value);
            let mut version = version.filter(|_| name == b"meta");
            let mut rows = self.bucket(&name)?;
            while let Some((key, value)) = rows.next()? {
                if let Some(new_version) = version.filter(|_| key >= VERSION) {
                    version = None;
                    if !new_version.is_empty() {
                        put(VERSION, new_version.as_bytes())?;
                    }
                    if key == VERSION {
                        continue;
                    }
                }
                put(key, value)?;
            }
            if let Some(new_version) = version.filter(|version| !version.is_empty()) {
                put(VERSION, new_version.as_bytes())?;
            }
            let page = tree.finish(&mut pages)?;
            root.put_bucket(&mut pages, &name, page)?;
        }
        let root = root.finish(&mut pages)?;
        let layout = pages.finish(root)?;
        out.rewind()?;
        layout.write(out)?;
        Ok(())
    }
}

const VERSION: &[u8] = b"storageVersion";
