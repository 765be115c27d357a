//! The store that a replay leaves to a member, compared with the restore of a snapshot file.

use crate::restore::history::{History, reader};
use backup::restore::{Context, MemberStoreBug};
use backup::{Target, Timeline};
use model::Request;
use model::pb::etcdserverpb as pb;
use model::pb::membershippb::ClusterVersionSetRequest;
use model::pb::mvccpb::KeyValue;
use prost::Message;
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::Arc;
use storage::memory::MemoryBackend;
use storage::{Backend, Batch, ColumnFamily};
use support::SplitMix64;

const SEEDS: u64 = 200;

fn request(random: &mut SplitMix64) -> Request {
    let (name, id) = (random.below(4).to_string(), 1 + random.below(2) as i64);
    match random.below(12) {
        0 | 1 => Request::LeaseGrant(pb::LeaseGrantRequest { id, ttl: 60 }),
        2 => Request::LeaseRevoke(pb::LeaseRevokeRequest { id }),
        3 => Request::DeleteRange(pb::DeleteRangeRequest {
            key: name.into(),
            ..Default::default()
        }),
        4 => Request::Compaction(pb::CompactionRequest {
            revision: 1 + random.below(8) as i64,
            physical: false,
        }),
        5 => Request::AuthRoleAdd(pb::AuthRoleAddRequest { name }),
        6 => Request::ClusterVersionSet(ClusterVersionSetRequest { ver: "3.7.0".into() }),
        7 => Request::Alarm(pb::AlarmRequest {
            action: id as i32,
            member_id: 1,
            alarm: 1,
        }),
        _ => Request::Put(pb::PutRequest {
            key: name.into(),
            value: vec![random.next() as u8; random.below(3000) as usize].into(),
            lease: random.below(3) as i64,
            ..Default::default()
        }),
    }
}

/// Returns the durable rows after their compaction, with the history instead of the rows of `mvcc`.
fn contents(backend: &MemoryBackend) -> Vec<String> {
    let backend = Arc::new(backend.crash());
    let (store, _writer) = mvcc::Store::open(backend.clone(), mvcc::Options::default()).unwrap();
    while store.compaction_step(100).unwrap() != mvcc::Progress::Idle {}
    let mut found = vec![format!(
        "{:?} {:?}",
        store.view().hash_kv().unwrap(),
        store.sizes()
    )];
    store.verify().unwrap();
    let version = |at, kind, kv: &[u8]| {
        found.push(format!("{at:?} {kind:?} {:x}", crc32c::crc32c(kv)));
        Ok::<_, mvcc::Error>(())
    };
    store.view().export(version).unwrap();
    let of_mvcc = [
        ColumnFamily::Current,
        ColumnFamily::Log,
        ColumnFamily::Versions,
        ColumnFamily::Counts,
    ];
    let snapshot = backend.snapshot().unwrap();
    for family in ColumnFamily::ALL {
        let mut rows = snapshot
            .scan(family, (Bound::Unbounded, Bound::Unbounded))
            .unwrap();
        while let Some((key, value)) = rows.next().unwrap() {
            if !of_mvcc.contains(&family) && !key.starts_with(b"mvcc/") {
                found.push(format!(
                    "{family:?} {} {:x}",
                    key.escape_ascii(),
                    crc32c::crc32c(value)
                ));
            }
        }
    }
    found
}

fn check(seed: u64) -> Result<(), String> {
    let random = &mut SplitMix64(seed);
    let timeline = Timeline {
        started_ms: 10_000,
        cluster: 1,
        member: 1,
    };
    let history = History::with_requests(random, timeline, 4, request);
    let (dir, bump) = (tempfile::tempdir().unwrap(), random.below(2) * 1000);
    let [loaded, kept] = [(); 2].map(|()| Arc::new(MemoryBackend::new()));
    let context = Context {
        reader: &reader(std::slice::from_ref(&history)),
        dir: dir.path(),
        open_store: &|path| {
            std::fs::create_dir(path).unwrap();
            Ok(kept.clone())
        },
        progress: |_| Box::new(|_, _| {}),
        report: &|_| {},
    };
    let mut latest = backup::restore::Request::new(Target::Latest);
    latest.accept_loss = true;
    let replay = backup::restore::restore(&context, &latest).unwrap();
    let mut bases = history.objects.iter().filter(|stored| stored.is_snapshot());
    let has_replayed = bases.all(|base| (base.last as u64) < replay.applied());
    let mut rows = Batch::new();
    rows.put(ColumnFamily::Members, "new member", "");

    let [file, store] = ["file", "store"].map(|name| dir.path().join(name));
    replay
        .write(&mut std::fs::File::create_new(&file).unwrap(), context.progress)
        .unwrap();
    let snapshot = snapshot::BboltReader::open(&file).unwrap();
    let from_file = snapshot.restore(loaded.clone(), bump, rows.clone()).unwrap();
    let direct = replay.into_store(&store, bump, rows).unwrap();
    let (from_file, direct) = ((from_file, contents(&loaded)), (direct, contents(&kept)));
    if direct != from_file {
        return Err(format!("seed {seed}: {direct:#?} instead of {from_file:#?}"));
    }
    // After a replay, no key has two puts that only a compacted revision could tell apart.
    let (compacted, mut old_keys) = (snapshot.position().unwrap().1, Vec::new());
    let note_old = |at: model::RevisionKey, kind, kv: &[u8]| {
        if has_replayed && at.main <= compacted && kind == model::EventKind::Put {
            old_keys.push(KeyValue::decode(kv).unwrap().key);
        }
    };
    snapshot.versions(note_old).unwrap();
    match BTreeSet::from_iter(&old_keys).len() == old_keys.len() {
        true => Ok(()),
        false => Err(format!("seed {seed}: compacted versions of {old_keys:?} remain")),
    }
}

#[test]
fn the_store_equals_that_of_a_snapshot_file_and_lacks_compacted_history() {
    support::seeds(0..SEEDS).try_for_each(check).unwrap();
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, MemberStoreBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));
