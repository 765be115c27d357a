//! Searches keys and values.

use crate::matcher::Matcher;
use crate::pb::SearchMatch;
use crate::pb::search_request::Target;
use crate::ranges;
use bytes::Bytes;
use model::KeyRange;
use mvcc::{FoundVersion, Result, View};
use std::ops::ControlFlow;

/// Keys per slice: some milliseconds of work.
const SLICE_KEYS: usize = 5000;
/// Bytes of values that are read and decoded per slice. A single value can be larger.
const SLICE_BYTES: usize = 1 << 20;
/// Bytes of matches per slice, for the size of a response.
const MATCHES_BYTES: usize = 1 << 20;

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

impl Search {
    /// Searches the next keys of sorted ranges, from `start` on. Returns at most `matches_max` matches.
    pub fn slice(
        &self,
        view: &View,
        keys: &[KeyRange],
        start: &Bytes,
        matches_max: usize,
    ) -> Result<SearchSlice> {
        let mut slice = SearchSlice::default();
        let (mut read, mut found) = (0, 0);
        for range in ranges::starting_at(keys, start) {
            view.visit(&range, self.revision, &mut |version| {
                let is_full = slice.matches.len() >= matches_max || found >= MATCHES_BYTES;
                if is_full || slice.searched >= SLICE_KEYS || read >= SLICE_BYTES {
                    slice.next = Some(Bytes::copy_from_slice(version.key()));
                    return Ok(ControlFlow::Break(()));
                }
                slice.searched += 1;
                read += match self.target {
                    Target::Keys => version.key().len(),
                    _ => version.bytes(),
                };
                if let Some(matched) = self.check(version)? {
                    found += matched.kv.len();
                    slice.matches.push(matched);
                }
                Ok(ControlFlow::Continue(()))
            })?;
            if slice.next.is_some() {
                break;
            }
        }
        Ok(slice)
    }

    fn check(&self, version: FoundVersion<'_>) -> Result<Option<SearchMatch>> {
        let everything = self.matcher.matches_everything();
        let in_key = match self.target {
            Target::Values => None,
            _ => self.matcher.in_key(version.key()),
        };
        if in_key.is_none() && self.target == Target::Keys && !everything {
            return Ok(None);
        }
        let full = version.full()?;
        let value = full.value()?;
        let in_value = match self.target {
            Target::Keys => None,
            _ => self.matcher.in_value(value),
        };
        if in_key.is_none() && in_value.is_none() && !everything {
            return Ok(None);
        }
        Ok(Some(SearchMatch {
            kv: match self.with_values {
                true => full.encoded(),
                false => full.without_value()?,
            },
            value_bytes: value.len() as i64,
            in_key,
            in_value,
        }))
    }
}
