//! A store with untrusted rows: every read returns the data or reports corruption.

use crate::wire::Input;
use bytes::Bytes;
use model::pb::etcdserverpb::RangeRequest;
use model::{ClusterId, KeyRange, Revision};
use mvcc::{ChangesLimit, Read};
use state_machine::{Options, StateMachine};
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily};

/// Largest number of compaction steps in one run, because the rows may claim a very large number of revisions.
const STEPS_MAX: usize = 64;

/// Reads a whole store. The first byte selects whether the others are the file of a memory backend, whose checksum is
/// corrected first, or rows. A row is a byte for its column family, then length-prefixed key and value.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((format, bytes)) = data.split_first() else {
        return false;
    };
    let backend = match format % 4 {
        0 => {
            let mut bytes = bytes.to_vec();
            if let Some(at) = bytes.len().checked_sub(4) {
                let sum = crc32c::crc32c(&bytes[..at]);
                bytes[at..].copy_from_slice(&sum.to_le_bytes());
            }
            let path = crate::scratch::file("rows", &bytes);
            let dir = path.parent().expect("a file is in a directory");
            match MemoryBackend::open(dir) {
                Ok(backend) => backend,
                Err(_) => return false,
            }
        }
        _ => rows(bytes),
    };
    read(Arc::new(backend))
}

fn rows(bytes: &[u8]) -> MemoryBackend {
    let backend = MemoryBackend::new();
    let mut batch = Batch::new();
    let mut input = Input(bytes);
    while let Some(family) = input.byte() {
        let family = ColumnFamily::ALL[usize::from(family) % ColumnFamily::ALL.len()];
        let (Some(key), Some(value)) = (input.bytes(), input.bytes()) else {
            break;
        };
        batch.put(family, key, value);
    }
    backend.write(batch).expect("memory does not fail");
    backend
}

pub(crate) fn options() -> Options {
    Options {
        cluster: ClusterId(1),
        quota_bytes: None,
        mvcc: mvcc::Options {
            compaction_hash: true,
            large_value_bytes: Some(2),
            row_cache_bytes: 4 << 10,
            ..mvcc::Options::default()
        },
        lease: lease::Options::default(),
        tokens: Arc::new(
            state_machine::auth::Tokens::open("simple", Duration::ZERO).expect("simple tokens need no file"),
        ),
        learners_max: 1,
    }
}

fn read(backend: Arc<dyn Backend>) -> bool {
    let Ok(machine) = StateMachine::open(backend, options()) else {
        return false;
    };
    let store = machine.applied_state().store.clone();
    let view = store.view();
    let everything = KeyRange::new(Bytes::from_static(b"\0"), Bytes::from_static(b"\0"));
    let mut valid = true;
    for revision in [0, 1, view.revision().0 / 2, view.revision().0] {
        let request = RangeRequest {
            key: Bytes::from_static(b"\0"),
            range_end: Bytes::from_static(b"\0"),
            revision,
            limit: 10,
            ..RangeRequest::default()
        };
        let response = view.range(&request);
        // Earlier revisions may be compacted.
        valid &= revision != 0 || response.is_ok();
        let _ = view.count(&everything, revision);
        let _ = view.chunk(&everything, None, revision, 10, usize::MAX, false);
        let _ = view.get(b"k");
        let limit = ChangesLimit {
            revisions: 10,
            bytes: 1 << 16,
        };
        let _ = view.changes(Revision(revision), limit);
    }
    let _ = store.hash();
    let _ = store.hash_kv(Revision(0));
    valid &= store.verify().is_ok();
    for _ in 0..STEPS_MAX {
        if !store.compaction_pending() || store.compaction_step(16).is_err() {
            break;
        }
    }
    valid
}
