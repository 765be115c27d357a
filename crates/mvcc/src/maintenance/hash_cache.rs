//! The latest hashes of the history.

use model::Revision;
use parking_lot::Mutex;

/// etcd's hash of the history; see [`crate::Store::hash_kv`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct HashKv {
    /// CRC-32C.
    pub hash: u32,
    /// Compacted revision when the hash was computed.
    pub compact_revision: Revision,
    /// Newest revision that the hash includes.
    pub hash_revision: Revision,
}

/// Cache of hashes from compactions and of responses to clients.
#[derive(Default)]
pub(crate) struct HashCache {
    cached: Mutex<CachedHashes>,
}

#[derive(Default)]
struct CachedHashes {
    /// Hash of the compaction in progress.
    in_progress: Option<HashKv>,
    /// Hashes of finished compactions, oldest first.
    finished: Vec<HashKv>,
    /// Responses to clients, oldest first.
    responses: Vec<HashKv>,
}

impl HashCache {
    /// Maximum number of hashes; the same as in etcd.
    const LEN_MAX: usize = 10;

    pub(crate) fn begin(&self, hash: HashKv) {
        self.cached.lock().in_progress = Some(hash);
    }

    pub(crate) fn finish(&self, target: Revision) -> Option<HashKv> {
        let mut cached = self.cached.lock();
        let hash = cached
            .in_progress
            .take()
            .filter(|hash| hash.hash_revision == target)?;
        push(&mut cached.finished, hash);
        Some(hash)
    }

    pub(crate) fn get(&self, revision: Revision) -> Option<HashKv> {
        find(&self.cached.lock().finished, revision)
    }

    pub(crate) fn cached_response(&self, revision: Revision) -> Option<HashKv> {
        find(&self.cached.lock().responses, revision)
    }

    pub(crate) fn remember(&self, hash: HashKv) {
        let responses = &mut self.cached.lock().responses;
        responses.retain(|other| other.hash_revision != hash.hash_revision);
        push(responses, hash);
    }

    pub(crate) fn finished(&self) -> Vec<HashKv> {
        self.cached.lock().finished.clone()
    }

    pub(crate) fn clear(&self) {
        *self.cached.lock() = CachedHashes::default();
    }
}

fn push(hashes: &mut Vec<HashKv>, hash: HashKv) {
    if hashes.len() == HashCache::LEN_MAX {
        hashes.remove(0);
    }
    hashes.push(hash);
}

fn find(hashes: &[HashKv], revision: Revision) -> Option<HashKv> {
    hashes.iter().find(|hash| hash.hash_revision == revision).copied()
}
