//! The streaming queries: search, history, differences.

use super::scan::Query;
use crate::shared::Shared;
use bytes::Bytes;
use console::pb::{Change, DiffResponse, HistoryResponse, SearchMatch, SearchResponse};
use console::{Cursor, Diff, History, Search};
use model::pb::etcdserverpb::ResponseHeader;
use model::{KeyRange, RevisionKey};
use mvcc::{Read, View};
use std::mem;
use std::sync::Arc;

/// A running search.
pub(super) struct RunningSearch {
    pub search: Search,
    /// First key that has not been searched; `None` at the end.
    pub next: Option<Bytes>,
    /// Number of matches that may follow.
    pub remaining: usize,
    pub matches: Vec<SearchMatch>,
    pub searched: usize,
    /// Number of keys to search, once determined.
    pub keys: Option<i64>,
}

impl Query for RunningSearch {
    type Response = SearchResponse;

    fn run_slice(&mut self, view: &View, keys: &[KeyRange]) -> mvcc::Result<bool> {
        let start = self.next.clone().unwrap_or_default();
        if self.keys.is_none() {
            self.keys = Some(console::count(view, &console::starting_at(keys, &start))?);
        }
        let slice = self.search.slice(view, keys, &start, self.remaining)?;
        self.remaining -= slice.matches.len();
        self.searched += slice.searched;
        self.next = slice.next;
        self.matches = slice.matches;
        Ok(!self.matches.is_empty())
    }

    fn is_done(&self) -> bool {
        self.next.is_none() || self.remaining == 0
    }

    fn response(&mut self, header: ResponseHeader, restricted: bool) -> SearchResponse {
        SearchResponse {
            header: Some(header),
            matches: mem::take(&mut self.matches),
            cursor: cursor(self.search.revision, self.next.clone()),
            searched: self.searched as i64,
            // Keys can be created during the search, or exist at its revision only.
            keys: self.keys.unwrap_or(0).max(self.searched as i64),
            restricted,
        }
    }
}

/// A running query for the history.
pub(super) struct RunningHistory {
    pub history: History,
    /// Position before which the changes follow; `None` at the end.
    pub before: Option<RevisionKey>,
    /// Number of changes that may follow.
    pub remaining: usize,
    pub changes: Vec<Change>,
    /// Revision of the query, for the cursor.
    pub revision: i64,
    pub compact_revision: i64,
    pub shared: Arc<Shared>,
}

impl Query for RunningHistory {
    type Response = HistoryResponse;

    fn run_slice(&mut self, view: &View, keys: &[KeyRange]) -> mvcc::Result<bool> {
        let Some(before) = self.before else {
            return Ok(false);
        };
        let slice = self.history.slice(view, keys, before, self.remaining)?;
        self.remaining -= slice.changes.len();
        self.before = slice.next;
        self.changes = slice.changes;
        self.compact_revision = view.compacted().0.max(0);
        Ok(!self.changes.is_empty())
    }

    fn is_done(&self) -> bool {
        self.before.is_none() || self.remaining == 0
    }

    fn response(&mut self, header: ResponseHeader, restricted: bool) -> HistoryResponse {
        let position = self.before.map(|before| Bytes::copy_from_slice(&before.encode()));
        HistoryResponse {
            header: Some(header),
            times: self.shared.recorder.times(&self.changes),
            changes: mem::take(&mut self.changes),
            cursor: cursor(self.revision, position),
            compact_revision: self.compact_revision,
            restricted,
        }
    }
}

/// A running comparison.
pub(super) struct RunningDiff {
    pub diff: Diff,
    /// First key that has not been compared; `None` at the end.
    pub next: Option<Bytes>,
    /// Number of differences that may follow.
    pub remaining: usize,
    pub changes: Vec<Change>,
}

impl Query for RunningDiff {
    type Response = DiffResponse;

    fn run_slice(&mut self, view: &View, keys: &[KeyRange]) -> mvcc::Result<bool> {
        let start = self.next.clone().unwrap_or_default();
        let slice = self.diff.slice(view, keys, &start, self.remaining)?;
        self.remaining -= slice.changes.len();
        self.next = slice.next;
        self.changes = slice.changes;
        Ok(!self.changes.is_empty())
    }

    fn is_done(&self) -> bool {
        self.next.is_none() || self.remaining == 0
    }

    fn response(&mut self, header: ResponseHeader, restricted: bool) -> DiffResponse {
        DiffResponse {
            header: Some(header),
            changes: mem::take(&mut self.changes),
            cursor: cursor(self.diff.to, self.next.clone()),
            restricted,
        }
    }
}

/// Returns the cursor for a position; empty at the end.
fn cursor(revision: i64, position: Option<Bytes>) -> Bytes {
    let cursor = position.map(|position| Cursor { revision, position });
    cursor.map(|cursor| cursor.encode()).unwrap_or_default()
}
