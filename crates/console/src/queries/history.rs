//! Changes of a key or of all keys in some ranges.

use crate::cursor::{self, Cursor, InvalidCursor};
use crate::error::Result;
use crate::execution::budget::{Budget, Host};
use crate::execution::query::{Query, limit};
use crate::execution::reader::{Reader, at_once};
use crate::formats::decode::decode_within;
use crate::formats::descriptors::Descriptors;
use crate::ranges::with_prefix;
use bytes::Bytes;
use model::pb::mvccpb::Event;
use model::pb::quorate::console::v1::{Change, DecodedValue, HistoryRequest, HistoryResponse};
use model::{EventKind, KeyRange, Rejection, Revision, RevisionKey};
use mvcc::{Kv, View};

/// Reads of the history whose changes share a response.
const PAGE_READS: usize = 80;

/// Form in which changes are returned.
#[derive(Clone, Default)]
pub struct ChangeForm {
    /// Omit all values.
    pub(crate) keys_only: bool,
    /// Decode the values for display.
    pub(crate) decode: bool,
    /// Types of Kubernetes objects.
    pub(crate) descriptors: Option<Descriptors>,
}

/// A query for changes, newest first.
pub struct History {
    /// A single key, of which also the version is returned that the compacted revision can still see.
    pub key: Option<Bytes>,
    /// Oldest revision to return.
    pub min_revision: Revision,
    /// Form of the changes.
    pub form: ChangeForm,
}

/// Result of a part of a query.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct HistorySlice {
    /// Changes, newest first.
    pub changes: Vec<Change>,
    /// Where older changes begin; `None` at the end.
    pub next: Option<RevisionKey>,
}

impl Query<HistoryResponse> {
    /// Prepares the query for a history.
    pub fn history(request: HistoryRequest, host: Box<dyn Host>) -> Result<Self> {
        let range = match request.prefix {
            true => with_prefix(&request.key),
            false if request.key.is_empty() => return Err(Rejection::EmptyKey.into()),
            false => KeyRange::Single(request.key.clone()),
        };
        let mut before = match Cursor::decode(&request.cursor)? {
            Some(cursor) => RevisionKey::decode(&cursor.position).ok_or(InvalidCursor)?,
            None => RevisionKey {
                main: match request.max_revision {
                    ..=0 => Revision(i64::MAX),
                    max => Revision(max.saturating_add(1)),
                },
                sub: 0,
            },
        };
        let history = History {
            key: (!request.prefix).then_some(request.key),
            min_revision: Revision(request.min_revision),
            form: ChangeForm::requested(request.keys_only, request.decode, &*host),
        };
        Ok(Query::new(range, request.serializable, host, |run| async move {
            let revision = run.reader.resolve(0)?;
            let mut remaining = limit(request.limit, 100, 10_000);
            loop {
                let page = history.page(&run.reader, &run.range, before, remaining).await?;
                remaining -= page.changes.len();
                let position = page.next.map(|next| Bytes::copy_from_slice(&next.encode()));
                let has_results = !page.changes.is_empty();
                let response = HistoryResponse {
                    header: run.header(revision),
                    times: run.host().times(&page.changes),
                    changes: page.changes,
                    cursor: cursor::encode(revision, position),
                    compact_revision: run.reader.oldest(),
                    restricted: run.is_restricted(),
                };
                match page.next.filter(|_| remaining > 0) {
                    Some(next) => before = next,
                    None => return Ok(response),
                }
                run.send(response, has_results).await;
            }
        }))
    }
}

impl History {
    /// Returns the next changes before `before` of keys in the ranges, at most `changes_max`.
    pub fn slice(
        &self,
        view: &View,
        keys: &[KeyRange],
        before: RevisionKey,
        changes_max: usize,
    ) -> mvcc::Result<HistorySlice> {
        let range = self.key.clone().map_or(KeyRange::all(), KeyRange::Single);
        at_once(self.page(&Reader::of_view(view, keys), &range, before, changes_max))
    }

    async fn page(
        &self,
        reader: &Reader<'_>,
        range: &KeyRange,
        mut before: RevisionKey,
        changes_max: usize,
    ) -> Result<HistorySlice> {
        let (budget, mut changes) = (&reader.budget, Vec::new());
        let is_full = |changes: &[Change]| changes.len() >= changes_max || budget.is_full();
        for _ in 0..PAGE_READS {
            let (mut held, bounds) = (budget.hold(0)?, (self.min_revision, before));
            let (read, next) = reader
                .history(range, bounds, !self.form.keys_only, &mut held)
                .await?;
            for change in read {
                if change.at.main < self.min_revision {
                    return Ok(HistorySlice { changes, next: None });
                }
                if is_full(&changes) {
                    let next = Some(before);
                    return Ok(HistorySlice { changes, next });
                }
                before = change.at;
                changes.push(
                    self.form
                        .change(budget, change.kind, change.kv, change.prev_kv)
                        .await?,
                );
            }
            match next {
                // Also a full page reads on, so that the last change of a history rarely has a cursor.
                Some(next) => before = next,
                None => return Ok(HistorySlice { changes, next }),
            }
        }
        let next = Some(before);
        Ok(HistorySlice { changes, next })
    }
}

impl ChangeForm {
    pub(crate) fn requested(keys_only: bool, decode: bool, host: &dyn Host) -> ChangeForm {
        ChangeForm {
            keys_only,
            decode,
            descriptors: host.descriptors(),
        }
    }

    /// Returns a change in this form, for the next response.
    pub(crate) async fn change(
        &self,
        budget: &Budget,
        kind: EventKind,
        kv: Kv,
        prev_kv: Option<Kv>,
    ) -> Result<Change> {
        let encoded = |kv: &Kv| -> Result<Bytes> {
            budget.keep(if self.keys_only {
                kv.key.len()
            } else {
                kv.encoded.len()
            })?;
            Ok(if self.keys_only {
                without_value(kv)
            } else {
                kv.encoded.clone()
            })
        };
        Ok(Change {
            event: Some(Event {
                r#type: kind as i32,
                kv: encoded(&kv)?,
                prev_kv: prev_kv.as_ref().map(encoded).transpose()?.unwrap_or_default(),
            }),
            decoded: self
                .decoded(budget, (kind == EventKind::Put).then_some(&kv))
                .await?,
            prev_decoded: self.decoded(budget, prev_kv.as_ref()).await?,
        })
    }

    async fn decoded(&self, budget: &Budget, kv: Option<&Kv>) -> Result<Option<DecodedValue>> {
        match kv.filter(|_| self.decode && !self.keys_only) {
            Some(kv) => Ok(Some(
                decode_within(&kv.value, self.descriptors.as_ref(), budget).await?,
            )),
            None => Ok(None),
        }
    }
}

/// Returns an encoded version without its value.
pub(crate) fn without_value(kv: &Kv) -> Bytes {
    model::encode_key_value(&kv.key, kv.create, kv.modified, kv.version, &[], kv.lease)
}
