//! Database files: snapshots of etcd, or files that claim to be such.

use model::Revision;
use snapshot::BboltReader;
use std::sync::Arc;
use storage::Batch;
use storage::memory::MemoryBackend;

/// Largest file that is expanded from the short form.
const BYTES_MAX: usize = 1 << 20;

/// Reads a database file. The first byte selects whether the others are the file itself or its short form.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((format, bytes)) = data.split_first() else {
        return false;
    };
    match format % 4 {
        0 => read(bytes),
        _ => read(&expand(bytes)),
    }
}

fn read(bytes: &[u8]) -> bool {
    let mut file = crate::scratch::unnamed(bytes);
    let whole = snapshot::verify_hash(&mut file, &|_, _| {}).is_ok();
    let Ok(database) = BboltReader::read(file) else {
        return whole;
    };
    let _ = database.storage_version();
    let _ = database.position();
    let _ = database.get("meta", b"consistent_index");
    for bucket in database.buckets().unwrap_or_default() {
        let Ok(bucket) = String::from_utf8(bucket) else {
            continue;
        };
        let Ok(mut rows) = database.rows(&bucket) else {
            continue;
        };
        while let Ok(Some(_)) = rows.next() {}
    }
    let valid = database.check().is_ok() && database.status().is_ok();
    let _ = database.hash_kv(Revision(0));
    let backend = Arc::new(MemoryBackend::new());
    if database.restore(backend.clone(), 0, Batch::new()).is_ok() {
        let (store, _) =
            mvcc::Store::open(backend, mvcc::Options::default()).expect("a restored store opens");
        store.verify().expect("a restored store is consistent");
    }
    valid
}

/// Expands the short form of a file. Pages are mostly zeros: a zero byte stands for as many zeros as the next two bytes
/// specify. Also corrects the checksums of both meta pages.
fn expand(mut bytes: &[u8]) -> Vec<u8> {
    let mut file = Vec::new();
    while let Some((byte, rest)) = bytes.split_first() {
        bytes = rest;
        match (byte, rest.split_first_chunk::<2>()) {
            (0, Some((count, rest))) => {
                bytes = rest;
                file.resize(file.len() + usize::from(u16::from_le_bytes(*count)), 0);
            }
            _ => file.push(*byte),
        }
        if file.len() > BYTES_MAX {
            break;
        }
    }
    let page = match file.get(24..28) {
        Some(size) => u32::from_le_bytes([size[0], size[1], size[2], size[3]]) as usize,
        None => return file,
    };
    for start in [16, page.saturating_add(16)] {
        let end = start.saturating_add(56);
        if let Some(meta) = file.get_mut(start..end.saturating_add(8)) {
            let sum = fnv(&meta[..56]);
            meta[56..].copy_from_slice(&sum.to_le_bytes());
        }
    }
    file
}

/// Returns the 64-bit FNV-1a hash.
fn fnv(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |sum, byte| {
        (sum ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3)
    })
}

/// Returns the short form of a file.
pub(crate) fn compress(file: &[u8]) -> Vec<u8> {
    let mut out = vec![1];
    for run in file.chunk_by(|one, other| (*one == 0) == (*other == 0)) {
        if run[0] != 0 {
            out.extend_from_slice(run);
            continue;
        }
        for part in run.chunks(usize::from(u16::MAX)) {
            out.push(0);
            out.extend((part.len() as u16).to_le_bytes());
        }
    }
    out
}
