//! An external merge sort of keys.

use crate::prefix::spool::{CHUNK_BYTES, Reader, Spool};
use crate::prefix::{PlanBug, TempFiles};
use bytes::Bytes;
use mvcc::Kv;
use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;
use support::seeded_bugs::seeded_bug;

/// Memory for keys that are not sorted yet.
const BUFFER_BYTES: usize = 4 << 20;

/// Returns a key that does not come from a store.
pub fn new_kv(key: &[u8], value: &[u8], lease: i64) -> Kv {
    Kv::decode(model::encode_key_value(key, 0, 0, 1, value, lease)).expect("the encoder's output is valid")
}

/// Collects keys in any order.
pub struct Sorter {
    sorted: Sorted,
    buffer: Vec<Kv>,
    bytes: usize,
    bytes_max: usize,
    /// Last key in the spool.
    last: Bytes,
}

/// Keys that can be read in order, any number of times.
pub struct Sorted {
    spool: Spool,
    runs: Vec<Range<u64>>,
}

impl Sorter {
    /// Creates a sorter that uses a temporary file in `dir` if it needs one.
    pub fn new(dir: &Path) -> Sorter {
        Sorter::with_files(TempFiles::new(dir))
    }

    /// Like [`Sorter::new`], with another source for the file.
    pub(crate) fn with_files(files: TempFiles) -> Sorter {
        Sorter::with_buffer(files, BUFFER_BYTES)
    }

    /// Like `Sorter::with_files`, with another memory limit.
    pub fn with_buffer(files: TempFiles, bytes_max: usize) -> Sorter {
        Sorter {
            sorted: Sorted {
                spool: Spool::new(files),
                runs: Vec::new(),
            },
            buffer: Vec::new(),
            bytes: 0,
            bytes_max,
            last: Bytes::new(),
        }
    }

    /// Adds a key. Versions of the same key keep their order.
    pub fn push(&mut self, kv: Kv) -> io::Result<()> {
        self.bytes += size_of::<Kv>() + kv.encoded.len();
        self.buffer.push(kv);
        if self.bytes >= self.bytes_max {
            self.spill()?;
        }
        Ok(())
    }

    /// Ends the input.
    pub fn finish(mut self) -> io::Result<Sorted> {
        self.spill()?;
        Ok(self.sorted)
    }

    #[seeded_bug(PlanBug::JoinsUnsortedRuns, self.last <= kv.key => true)]
    fn spill(&mut self) -> io::Result<()> {
        let Sorted { spool, runs } = &mut self.sorted;
        self.buffer.sort_by(|one, other| one.key.cmp(&other.key));
        self.bytes = 0;
        for kv in self.buffer.drain(..) {
            let start = spool.end();
            spool.push(&kv.encoded)?;
            // Sorted input becomes a single run, whatever its size.
            let is_in_order = self.last <= kv.key;
            match runs.last_mut() {
                Some(run) if is_in_order => run.end = spool.end(),
                _ => runs.push(start..spool.end()),
            }
            self.last = kv.key;
        }
        Ok(())
    }
}

impl Sorted {
    /// Returns all versions, ordered by key.
    pub fn iter(&self) -> impl Iterator<Item = io::Result<Kv>> {
        let mut merge = Merge {
            runs: self.runs.iter().map(|run| self.spool.read(run.clone())).collect(),
            heads: BTreeMap::new(),
            missing: 0..self.runs.len(),
        };
        std::iter::from_fn(move || merge.pop().transpose())
    }

    /// Returns the state after a history: the last version of each key, unless it is a deletion, whose version is 0.
    #[seeded_bug(PlanBug::KeepsTombstone, kv.version == 0 => false)]
    pub fn latest(&self) -> impl Iterator<Item = io::Result<Kv>> {
        let mut versions = self.iter().peekable();
        std::iter::from_fn(move || {
            loop {
                let kv = match versions.next()? {
                    Ok(kv) => kv,
                    error => return Some(error),
                };
                let is_obsolete = match versions.peek() {
                    Some(Ok(next)) => next.key == kv.key,
                    // The unreadable version may be a newer one.
                    Some(Err(_)) => true,
                    None => false,
                };
                let is_deletion = kv.version == 0;
                if !is_obsolete && !is_deletion {
                    return Some(Ok(kv));
                }
            }
        })
    }
}

struct Merge<'a> {
    runs: Vec<Reader<'a>>,
    /// The next version of each run, by its key and the number of the run. A large one stays in its run until its turn,
    /// because a few of those make a run, and all of them together would not fit in memory.
    heads: BTreeMap<(Bytes, usize), Option<Kv>>,
    /// Runs whose next version is not loaded yet.
    missing: Range<usize>,
}

impl Merge<'_> {
    fn pop(&mut self) -> io::Result<Option<Kv>> {
        if let [only] = &mut self.runs[..] {
            return only.pop();
        }
        for run in &mut self.missing {
            match self.runs[run].pop()? {
                Some(kv) if kv.encoded.len() as u64 > CHUNK_BYTES => {
                    self.heads.insert((Bytes::copy_from_slice(&kv.key), run), None);
                    self.runs[run].put_back(kv);
                }
                Some(kv) => _ = self.heads.insert((kv.key.clone(), run), Some(kv)),
                None => {}
            }
        }
        let Some(((_, run), kv)) = self.heads.pop_first() else {
            return Ok(None);
        };
        self.missing = run..run + 1;
        match kv {
            Some(kv) => Ok(Some(kv)),
            None => self.runs[run].pop(),
        }
    }
}
