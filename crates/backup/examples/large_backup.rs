//! Writes a continuous backup of any size without a cluster, to measure a restore.
//!
//! `large_backup DIR KEYS VALUE_BYTES WRITES` creates a base snapshot with KEYS keys, and a log that changes WRITES of
//! them. Half of each value is random, and the rest repeats. The last line has the revision that a restore must reach.

use backup::{Object, Sealer, SegmentName, SnapshotName, Timeline};
use model::pb::etcdserverpb::PutRequest;
use model::pb::mvccpb::KeyValue;
use model::{Command, LogIndex, Request, Revision, RevisionKey, Term};
use prost::Message;
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::Arc;
use storage::memory::MemoryBackend;
use support::{SplitMix64, varint};

const TIMELINE: Timeline = Timeline {
    started_ms: 1_790_000_000_000,
    cluster: 1,
    member: 1,
};
/// Size of the largest segments that members write.
const SEGMENT_BYTES: usize = 8 << 20;
/// Far more than the window of any compression, so that values which share a part of it do not meet.
const NOISE_BYTES: usize = 64 << 20;

struct Data {
    keys: u64,
    value_bytes: usize,
    noise: Vec<u8>,
}

impl Data {
    /// Returns a key. Keys are not written in their order.
    fn key(&self, number: u64) -> Vec<u8> {
        format!("/registry/pods/{:016x}", support::mix(number % self.keys)).into_bytes()
    }

    fn value(&self, number: u64) -> Vec<u8> {
        let half = self.value_bytes / 2;
        let start = support::mix(number) as usize % (NOISE_BYTES - half);
        [
            &self.noise[start..start + half],
            &self.noise[..self.value_bytes - half],
        ]
        .concat()
    }
}

/// Returns the revision after the entry at `index`. Each entry is a put.
fn revision(index: u64) -> i64 {
    index as i64 + 1
}

fn create(dir: &Path, object: Object) -> io::Result<Sealer<BufWriter<File>>> {
    let path = dir.join(object.path());
    fs::create_dir_all(path.parent().unwrap_or(dir))?;
    Sealer::new(BufWriter::new(File::create_new(path)?), &object.path(), None)
}

fn write_snapshot(dir: &Path, data: &Data) -> Result<(), Box<dyn Error>> {
    let (store, _writer) = mvcc::Store::open(Arc::new(MemoryBackend::new()), mvcc::Options::default())?;
    let source = snapshot::Source {
        view: &store.view(),
        applied: (LogIndex(data.keys), Term(1)),
        // One voter with ID 1.
        configuration: b"\x08\x01",
        version: "3.7.0",
    };
    let name = SnapshotName {
        index: data.keys,
        revision: revision(data.keys),
        time_ms: TIMELINE.started_ms,
        member: 1,
    };
    let mut out = create(dir, Object::Snapshot(TIMELINE, name))?;
    // The snapshot has no hash of its keys.
    out.write_all(&[0; 21])?;
    let versions: snapshot::Versions<'_> = &|put| {
        (1..=data.keys).try_for_each(|index| {
            let kv = KeyValue {
                key: data.key(index).into(),
                create_revision: revision(index),
                mod_revision: revision(index),
                version: 1,
                value: data.value(index).into(),
                lease: 0,
            };
            let main = Revision(revision(index));
            put(RevisionKey { main, sub: 0 }, &kv.encode_to_vec())
        })
    };
    snapshot::write_with_versions(&source, versions, &mut out)?;
    Ok(out.finish()?.flush()?)
}

fn write_log(dir: &Path, data: &Data, last: u64) -> io::Result<()> {
    let (mut first, mut entries) = (data.keys + 1, Vec::new());
    for index in data.keys + 1..=last {
        let put = PutRequest {
            key: data.key(support::mix(index)).into(),
            value: data.value(index).into(),
            ..PutRequest::default()
        };
        let command = Command::new(index, Request::Put(put)).encode();
        let time_ms = TIMELINE.started_ms + index - data.keys;
        for number in [index, 1, time_ms, command.len() as u64 + 1] {
            varint::put(&mut entries, number);
        }
        entries.extend_from_slice(&command);
        if entries.len() >= SEGMENT_BYTES || index == last {
            let name = SegmentName {
                first,
                last: index,
                revision: revision(index),
                time_ms,
                link: 0,
                member: 1,
            };
            let mut out = create(dir, Object::Segment(TIMELINE, name))?;
            out.write_all(&std::mem::take(&mut entries))?;
            out.finish()?.flush()?;
            first = index + 1;
        }
    }
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [dir, keys, value_bytes, writes] = &args[..] else {
        return Err("usage: large_backup DIR KEYS VALUE_BYTES WRITES".into());
    };
    let mut random = SplitMix64(1);
    let data = Data {
        keys: keys.parse()?,
        value_bytes: value_bytes.parse()?,
        noise: (0..NOISE_BYTES / 8)
            .flat_map(|_| random.next().to_le_bytes())
            .collect(),
    };
    if data.keys == 0 || data.value_bytes > NOISE_BYTES {
        return Err("KEYS must be positive, and VALUE_BYTES at most 64 MiB".into());
    }
    let last = data.keys + writes.parse::<u64>()?;
    write_snapshot(Path::new(dir), &data)?;
    write_log(Path::new(dir), &data, last)?;
    println!("revision {}", revision(last));
    Ok(())
}
