//! Searches keys and values.

use super::history::without_value;
use crate::cursor::{self, Cursor};
use crate::error::{QueryError, Result};
use crate::execution::budget::Host;
use crate::execution::query::{Query, limit};
use crate::execution::reader::{Reader, at_once};
use crate::execution::source::VersionVisitor;
use crate::matching::excerpt::{self, excerpt};
use crate::matching::matcher::{Finder, Matcher};
use crate::ranges;
use bytes::Bytes;
use model::KeyRange;
use model::pb::quorate::console::v1::search_request::Target;
use model::pb::quorate::console::v1::{SearchMatch, SearchRequest, SearchResponse};
use mvcc::{Kv, View};
use prost::Message;
use std::ops::ControlFlow;

/// Keys that are read at a time.
const PAGE_KEYS: usize = 5000;

/// A search at one revision.
pub struct Search {
    /// The text or pattern to find.
    pub matcher: Matcher,
    /// Where to find it.
    pub target: Target,
    /// Revision to read at.
    pub revision: i64,
    /// Whether matches contain their values.
    pub with_values: bool,
}

/// Result of a part of a search.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct SearchSlice {
    /// Matches in order of keys.
    pub matches: Vec<SearchMatch>,
    /// First key that has not been searched; `None` at the end.
    pub next: Option<Bytes>,
    /// Number of keys searched.
    pub searched: usize,
}

impl Query<SearchResponse> {
    /// Prepares a search, with the matcher for the query in the request.
    pub fn search(request: SearchRequest, matcher: Matcher, host: Box<dyn Host>) -> Result<Self> {
        let target =
            Target::try_from(request.target).map_err(|error| QueryError::Invalid(error.to_string()))?;
        let cursor = Cursor::decode(&request.cursor)?;
        let (revision, mut start) =
            cursor.map_or((request.revision, Bytes::new()), |at| (at.revision, at.position));
        let range = ranges::with_prefix(&request.prefix);
        Ok(Query::new(range, request.serializable, host, |run| async move {
            let reader = &run.reader;
            let search = Search {
                matcher,
                target,
                revision: reader.resolve(revision)?,
                with_values: request.with_values,
            };
            let mut finder = Finder::new(&search.matcher, &reader.budget)?;
            let keys = reader.count(&ranges::rest(&run.range, &start)).await?;
            let (mut remaining, mut searched) = (limit(request.limit, 100, 10_000), 0);
            loop {
                let rest = ranges::rest(&run.range, &start);
                let page = search.page(reader, &mut finder, &rest, remaining).await?;
                remaining -= page.matches.len();
                searched += page.searched as i64;
                let has_results = !page.matches.is_empty();
                let response = SearchResponse {
                    header: run.header(search.revision),
                    matches: page.matches,
                    cursor: cursor::encode(search.revision, page.next.clone()),
                    searched,
                    // Keys can be created during the search, or exist at its revision only.
                    keys: keys.max(searched),
                    restricted: run.is_restricted(),
                };
                match page.next.filter(|_| remaining > 0) {
                    Some(next) => start = next,
                    None => return Ok(response),
                }
                run.send(response, has_results).await;
            }
        }))
    }
}

impl Search {
    /// Searches the next keys of sorted ranges, from `start` on. Returns at most `matches_max` matches.
    pub fn slice(
        &self,
        view: &View,
        keys: &[KeyRange],
        start: &Bytes,
        matches_max: usize,
    ) -> mvcc::Result<SearchSlice> {
        let reader = Reader::of_view(view, keys);
        at_once(async {
            let mut finder = Finder::new(&self.matcher, &reader.budget)?;
            self.page(&reader, &mut finder, &KeyRange::From(start.clone()), matches_max)
                .await
        })
    }

    async fn page(
        &self,
        reader: &Reader<'_>,
        finder: &mut Finder<'_>,
        range: &KeyRange,
        matches_max: usize,
    ) -> Result<SearchSlice> {
        // Copied first, because a search cannot pause while it has a view.
        let (mut keys, mut versions) = (Vec::new(), Vec::new());
        let (mut held, bytes_max) = (reader.budget.hold(0)?, reader.page_bytes());
        let (with_values, mut bytes) = (self.target != Target::Keys, 0);
        let copy: &mut VersionVisitor<'_> = &mut |version| {
            if keys.len() == PAGE_KEYS || bytes >= bytes_max {
                return Ok(version.stop());
            }
            bytes += if with_values {
                version.bytes()
            } else {
                version.key().len()
            };
            keys.push(version.copy_key(&mut held)?);
            if with_values {
                versions.push(version.read(&mut held)?);
            }
            Ok(ControlFlow::Continue(()))
        };
        let mut slice = SearchSlice {
            next: reader.visit(range, self.revision, with_values, copy).await?,
            ..Default::default()
        };
        let mut versions = versions.into_iter();
        for key in keys {
            if slice.matches.len() >= matches_max || reader.budget.is_full() {
                slice.next = Some(key);
                break;
            }
            slice.searched += 1;
            slice
                .matches
                .extend(self.check(reader, finder, &key, versions.next()).await?);
        }
        Ok(slice)
    }

    /// Returns the match in a key. `kv` is its version, if values are searched.
    async fn check(
        &self,
        reader: &Reader<'_>,
        finder: &mut Finder<'_>,
        key: &Bytes,
        mut kv: Option<Kv>,
    ) -> Result<Option<SearchMatch>> {
        let mut found = SearchMatch::default();
        if self.target != Target::Values {
            found.in_key = finder.find(key).await?.map(|at| excerpt(key, at));
        }
        if let Some(kv) = &kv {
            found.in_value = excerpt::in_value(finder, &kv.value).await?;
        }
        if found.in_key.is_none() && found.in_value.is_none() && !finder.matches_everything() {
            return Ok(None);
        }
        let mut held = reader.budget.hold(0)?;
        if kv.is_none() {
            kv = reader.version(key, self.revision, &mut held).await?;
        }
        let Some(kv) = kv else { return Ok(None) };
        found.value_bytes = kv.value.len() as i64;
        let bytes = if self.with_values {
            kv.encoded.len()
        } else {
            key.len()
        };
        reader.budget.keep(bytes + found.encoded_len())?;
        found.kv = if self.with_values {
            kv.encoded
        } else {
            without_value(&kv)
        };
        Ok(Some(found))
    }
}
