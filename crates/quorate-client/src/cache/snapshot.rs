//! The keys of a prefix at one revision.
//!
//! They are kept in sorted chunks, which snapshots share. A change copies one chunk and the list of chunks, and a
//! comparison skips the shared ones. The nodes of a general persistent map would take more memory than small keys do.

use crate::{Event, KeyValue};
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

/// The usual number of keys in a chunk. None is empty, or has more than twice as many.
const CHUNK: usize = if cfg!(test) { 4 } else { 256 };

type Chunk = Arc<Vec<KeyValue>>;

/// The keys of a prefix at one revision. It never changes, and is cheap to clone and to keep.
#[derive(Clone, Default)]
pub struct Snapshot {
    chunks: Arc<Vec<Chunk>>,
    len: usize,
    revision: i64,
}

impl Snapshot {
    pub(crate) fn new(sorted: &[KeyValue], revision: i64) -> Snapshot {
        Snapshot {
            chunks: Arc::new(
                sorted
                    .chunks(CHUNK)
                    .map(|chunk| Arc::new(chunk.to_vec()))
                    .collect(),
            ),
            len: sorted.len(),
            revision,
        }
    }

    /// Looks up a key. Pass the whole key, including the prefix.
    pub fn get(&self, key: impl AsRef<[u8]>) -> Option<&KeyValue> {
        let (chunk, position) = self.locate(key.as_ref())?;
        Some(&self.chunks[chunk][position.ok()?])
    }

    /// Returns the keys in order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = &KeyValue> + Clone {
        self.chunks.iter().flat_map(|chunk| chunk.iter())
    }

    /// Returns the number of keys.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no keys.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the revision at which the cluster had exactly these keys.
    pub fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns the chunk in which a key belongs, and its position there.
    fn locate(&self, key: &[u8]) -> Option<(usize, Result<usize, usize>)> {
        let chunk = self
            .chunks
            .partition_point(|chunk| chunk[0].key() <= key)
            .saturating_sub(1);
        Some((
            chunk,
            self.chunks.get(chunk)?.binary_search_by(|kv| kv.key().cmp(key)),
        ))
    }

    pub(crate) fn apply(&mut self, event: Event) {
        self.revision = event.key_value().revision();
        let (index, position) = self.locate(event.key_value().key()).unwrap_or((0, Err(0)));
        let chunks = Arc::make_mut(&mut self.chunks);
        if chunks.is_empty() {
            chunks.push(Chunk::default());
        }
        let chunk = Arc::make_mut(&mut chunks[index]);
        self.len -= chunk.len();
        match (event, position) {
            (Event::Put(kv), Ok(position)) => chunk[position] = kv,
            (Event::Put(kv), Err(position)) => {
                chunk.reserve_exact(1);
                chunk.insert(position, kv);
            }
            (Event::Delete(_), Ok(position)) => _ = chunk.remove(position),
            (Event::Delete(_), Err(_)) => {}
        }
        let len = chunk.len();
        self.len += len;
        if len == 0 {
            chunks.remove(index);
        } else if len > 2 * CHUNK {
            let upper = chunk.split_off(CHUNK);
            chunk.shrink_to_fit();
            chunks.insert(index + 1, Arc::new(upper));
        } else if index > 0 && chunks[index - 1].len() + len <= CHUNK {
            let upper = chunks.remove(index);
            Arc::make_mut(&mut chunks[index - 1]).extend_from_slice(&upper);
        }
    }

    /// Returns the events that turn `previous` into this snapshot, in the order of their keys.
    pub(crate) fn changes_since(&self, previous: &Snapshot) -> Vec<Event> {
        let (mut old, mut new) = (Cursor(&previous.chunks, 0), Cursor(&self.chunks, 0));
        let mut events = Vec::new();
        loop {
            while let (Cursor([a, after_a @ ..], 0), Cursor([b, after_b @ ..], 0)) = (old, new)
                && Arc::ptr_eq(a, b)
            {
                (old, new) = (Cursor(after_a, 0), Cursor(after_b, 0));
            }
            let order = match (old.peek(), new.peek()) {
                (None, None) => return events,
                (Some(a), Some(b)) if a.is_same(b) => {
                    old.advance();
                    new.advance();
                    continue;
                }
                (Some(a), Some(b)) => a.key().cmp(b.key()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
            };
            if order.is_eq() {
                old.advance();
            }
            events.push(match order {
                Ordering::Less => Event::Delete(old.advance().clone()),
                _ => Event::Put(new.advance().clone()),
            });
        }
    }
}

/// The remaining chunks, and a position in the first.
#[derive(Clone, Copy)]
struct Cursor<'a>(&'a [Chunk], usize);

impl<'a> Cursor<'a> {
    fn peek(self) -> Option<&'a KeyValue> {
        Some(&self.0.first()?[self.1])
    }

    fn advance(&mut self) -> &'a KeyValue {
        let Cursor(chunks, position) = *self;
        *self = match position + 1 < chunks[0].len() {
            true => Cursor(chunks, position + 1),
            false => Cursor(&chunks[1..], 0),
        };
        &chunks[0][position]
    }
}

impl fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map()
            .entries(self.iter().map(|kv| (kv.key_text(), kv.text())))
            .finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;
    use support::SplitMix64;

    #[test]
    fn snapshots_and_their_differences_match_a_plain_map() {
        let mut random = SplitMix64(1);
        let mut versions = vec![(Snapshot::default(), BTreeMap::<Vec<u8>, KeyValue>::new())];
        for revision in 1..3000 {
            let (mut snapshot, mut map) = versions.last().unwrap().clone();
            let key = random.below(50).to_string().into_bytes();
            let kv = KeyValue::new(&model::pb::mvccpb::KeyValue {
                key: key.clone().into(),
                mod_revision: revision,
                ..Default::default()
            });
            if random.percent([90, 0, 50][revision as usize / 300 % 3]) {
                map.insert(key.clone(), kv.clone());
                snapshot.apply(Event::Put(kv));
            } else {
                map.remove(&key);
                snapshot.apply(Event::Delete(kv));
            }
            assert_eq!((snapshot.get(&key), snapshot.len()), (map.get(&key), map.len()));

            let age = random.below(30).min(revision as u64 - 1) as usize;
            let (old, mut replayed) = versions[versions.len() - 1 - age].clone();
            assert!(old.iter().eq(replayed.values()));
            for event in snapshot.changes_since(&old) {
                match event {
                    Event::Put(kv) => assert_ne!(replayed.insert(kv.key().to_vec(), kv.clone()), Some(kv)),
                    Event::Delete(kv) => assert_eq!(replayed.remove(kv.key()), Some(kv)),
                }
            }
            assert_eq!(replayed, map);
            versions.push((snapshot, map));
        }
    }
}
