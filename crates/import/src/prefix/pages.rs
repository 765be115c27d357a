//! Reads a range of the cluster page by page.

use crate::prefix::cluster::{CallError, Cluster, Error, call_error};
use crate::prefix::{PlanBug, PrefixBug};
use bytes::Bytes;
use model::pb::etcdserverpb::RangeRequest;
use model::{KeyRange, Rejection};
use mvcc::Kv;
use std::collections::VecDeque;
use support::seeded_bugs::seeded_bug;

/// Keys in the first page, when the size of the values is still unknown.
const FIRST_PAGE_KEYS: usize = 32;
/// etcd counts the whole rest of the range for each page, so small pages make a long range slow.
const PAGE_KEYS_MAX: usize = 8192;
/// The limit for clients that accept responses of any size, which large values after small ones could inflate.
const SMALL_PAGE_KEYS_MAX: usize = 256;
/// Size that a page should have.
const PAGE_BYTES: usize = 4 << 20;

/// The folders around a key that are tried for a permission. Each costs a request, and a key can be all slashes.
const FOLDERS_MAX: usize = 256;

/// A cursor over the keys of a range, in order.
pub struct Pages {
    /// First key of the next page; `None` after the last page.
    start: Option<Bytes>,
    end: Bytes,
    revision: i64,
    page: VecDeque<Kv>,
    keys: usize,
    keys_max: usize,
    /// The prefix or key to which the reads are confined, because the user may not read the whole range.
    pub(crate) permitted: Option<KeyRange>,
}

impl Pages {
    /// Reads `range` at `revision`. With 0, each page has the newest versions.
    pub fn new(range: &KeyRange, revision: i64) -> Pages {
        Pages {
            start: Some(range.start().clone()),
            end: range.range_end(),
            revision,
            page: VecDeque::new(),
            keys: FIRST_PAGE_KEYS,
            keys_max: PAGE_KEYS_MAX,
            permitted: None,
        }
    }

    pub(crate) fn with_small_pages(self) -> Pages {
        Pages {
            keys_max: SMALL_PAGE_KEYS_MAX,
            ..self
        }
    }

    /// Returns the next key.
    pub fn pop(&mut self, cluster: &mut dyn Cluster) -> Result<Option<Kv>, Error> {
        self.pop_if(cluster, |_| true)
    }

    /// Returns the next key if it is wanted, and otherwise leaves it in place.
    pub(crate) fn pop_if(
        &mut self,
        cluster: &mut dyn Cluster,
        is_wanted: impl FnOnce(&Bytes) -> bool,
    ) -> Result<Option<Kv>, Error> {
        while self.page.is_empty()
            && let Some(start) = self.start.clone()
        {
            self.read(cluster, start)?;
        }
        if self.page.front().is_some_and(|kv| is_wanted(&kv.key)) {
            return Ok(self.page.pop_front());
        }
        Ok(None)
    }

    /// Moves to `key`. If the range is denied, continues in the widest folder around the key that is not.
    #[seeded_bug(PlanBug::StaysNarrow, !permitted.contains(key) => false)]
    pub(crate) fn seek(&mut self, key: &Bytes, cluster: &mut dyn Cluster) -> Result<(), Error> {
        let folders = (0..key.len())
            .filter(|at| key[*at] == b'/')
            .take(FOLDERS_MAX)
            .map(|at| KeyRange::prefix(key.slice(..=at)));
        let mut narrower = folders.chain([KeyRange::Single(key.clone())]);
        let mut must_narrow = self
            .permitted
            .as_ref()
            .is_some_and(|permitted| !permitted.contains(key));
        let denied = CallError::Rejected(Rejection::PermissionDenied);
        loop {
            if must_narrow {
                let folder = narrower.next().ok_or_else(|| call_error(key, denied.clone()))?;
                // From its start, because the undo needs all of it.
                let mut trial = Pages {
                    keys: 1,
                    ..Pages::new(&folder, self.revision)
                };
                if matches!(trial.pop(cluster), Err(Error::Call { source, .. }) if source == denied) {
                    continue;
                }
                (self.permitted, self.start) = (Some(folder), Some(key.clone()));
                self.page.clear();
            }
            self.skip_to(key);
            match self.pop_if(cluster, |_| false) {
                Err(Error::Call { source, .. }) if source == denied => must_narrow = true,
                result => return result.map(drop),
            }
        }
    }

    /// Skips the keys before `key`, without reading further pages of them.
    #[seeded_bug(PlanBug::SkipsTooFar, key.clone() => successor(key))]
    fn skip_to(&mut self, key: &Bytes) {
        while self.page.front().is_some_and(|kv| kv.key < *key) {
            self.page.pop_front();
        }
        if self.start.as_ref().is_some_and(|start| start < key) {
            self.start = Some(key.clone());
        }
    }

    /// Reads a page, or lowers the limit for the next attempt.
    #[seeded_bug(PrefixBug::SkipsKeyAfterPage, successor(&last.key) => successor(&successor(&last.key)))]
    fn read(&mut self, cluster: &mut dyn Cluster, start: Bytes) -> Result<(), Error> {
        let request = RangeRequest {
            key: start.clone(),
            range_end: self
                .permitted
                .as_ref()
                .map_or_else(|| self.end.clone(), KeyRange::range_end),
            revision: self.revision,
            limit: self.keys as i64,
            ..RangeRequest::default()
        };
        let response = match cluster.range(request) {
            Err(CallError::Rejected(Rejection::ResponseTooLarge)) if self.keys > 1 => {
                self.keys /= 2;
                self.keys_max = self.keys;
                return Ok(());
            }
            response => response.map_err(|source| call_error(&start, source))?,
        };
        let bytes: usize = response.kvs.iter().map(Bytes::len).sum();
        let fitting = PAGE_BYTES / (bytes / self.keys).max(1);
        self.keys = fitting.min(4 * self.keys).clamp(1, self.keys_max);
        self.page = response
            .kvs
            .into_iter()
            .map(Kv::decode)
            .collect::<Result<_, _>>()?;
        let last = self.page.back().filter(|_| response.more);
        self.start = last.map(|last| successor(&last.key));
        Ok(())
    }
}

/// Returns the smallest key after this one.
fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}
