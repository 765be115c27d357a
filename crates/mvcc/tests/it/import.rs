//! Import of history from a store that has compacted part of it.

use crate::hashes;
use crate::model::{Event, Model};
use crate::support::{Fixture, bytes};
use ::support::SplitMix64;
use bytes::Bytes;
use model::pb::etcdserverpb::RangeRequest;
use model::{EventKind, KeyRange, Revision, RevisionKey};
use mvcc::{Error, ImportBug, Read};

#[test]
fn an_imported_history_reads_and_hashes_like_the_original() {
    for seed in 0..40 {
        let mut random = SplitMix64(seed);
        let mut model = history(&mut random);
        let compacted = random.below(model.revision as u64) as i64 + 1;
        model.compact(compacted).unwrap();
        let mut fixture = Fixture::new();
        for event in model.events.iter().filter(|event| is_kept(&model, event)) {
            import(&mut fixture, event).unwrap();
            if random.percent(20) {
                assert!(fixture.writer.commit().unwrap().is_empty());
            }
        }
        fixture
            .writer
            .import_position(Revision(model.revision), Revision(compacted))
            .unwrap();
        fixture.writer.commit().unwrap();
        fixture.store.verify().unwrap();
        for compacted_rows_removed in [false, true] {
            if compacted_rows_removed {
                assert_eq!(fixture.remove_obsolete(), 0, "seed {seed}");
                fixture.store.verify().unwrap();
            }
            for revision in compacted..=model.revision {
                let request = RangeRequest {
                    key: Bytes::from_static(b"\0"),
                    range_end: Bytes::from_static(b"\0"),
                    revision,
                    ..Default::default()
                };
                let response = fixture.view().range(&request).unwrap();
                assert_eq!(response, model.range(&request).unwrap());
                hashes::compare(&fixture.store, &model, Revision(revision));
            }
        }
        assert_eq!(fixture.put("new", "1").0, model.revision + 1);
        fixture.store.verify().unwrap();
    }
}

/// Copies a store after its first compaction, and compacts both further. Returns whether a corruption check would ever find
/// a difference: it compares the hashes that name the same compacted revision.
fn copy_seems_corrupt(seed: u64) -> bool {
    let mut random = SplitMix64(seed);
    let mut model = history(&mut random);
    let (mut source, mut copy) = (Fixture::new(), Fixture::new());
    let mut compacted = random.below(model.revision as u64) as i64 + 1;
    model.compact(compacted).unwrap();
    // etcd also sends snapshots in the middle of a compaction.
    let removed_up_to = if random.percent(50) {
        compacted
    } else {
        compacted / 2
    };
    for event in &model.events {
        import(&mut source, event).unwrap();
        if event.revision > removed_up_to || is_kept(&model, event) {
            import(&mut copy, event).unwrap();
        }
    }
    source.writer.commit().unwrap();
    source.compact(Revision(compacted));
    copy.writer
        .import_position(Revision(model.revision), Revision(compacted))
        .unwrap();
    copy.writer.commit().unwrap();
    copy.flush();
    copy.crash(0);
    loop {
        if random.percent(70) {
            copy.remove_obsolete();
        }
        let differs = (0..=model.revision).map(Revision).any(|revision| {
            matches!((source.store.hash_kv(revision), copy.store.hash_kv(revision)), (Ok(one), Ok(other))
                if one.compact_revision == other.compact_revision && one.hash != other.hash)
        });
        compacted += random.below(8) as i64 + 1;
        if differs || compacted > model.revision {
            return differs;
        }
        source.compact(Revision(compacted));
        copy.compact(Revision(compacted));
    }
}

/// The fault: etcd raised CORRUPT for a member that had joined through a snapshot.
#[test]
fn a_copy_reports_no_hash_that_contradicts_its_source() {
    assert_eq!((0..100).find(|seed| copy_seems_corrupt(*seed)), None);
}

support::seeded_bugs::test_detection!(the_comparison_finds_each_seeded_bug, ImportBug, || (0..100)
    .any(copy_seems_corrupt));

#[test]
fn import_accepts_gaps_between_revisions() {
    let mut fixture = Fixture::new();
    let mut model = Model::new();
    model.put(&bytes("a"), &bytes("1"), 0);
    import(&mut fixture, &model.events[0]).unwrap();
    fixture
        .writer
        .import_position(Revision(1_000_000), Revision(1_000_000))
        .unwrap();
    fixture.writer.commit().unwrap();
    assert_eq!(fixture.put("b", "1"), Revision(1_000_001));
    assert_eq!(fixture.value("a", 1_000_000).as_deref(), Some("1"));
    fixture.remove_obsolete();
    fixture.store.verify().unwrap();
}

#[test]
fn import_rejects_versions_that_do_not_fit() {
    let event = |revision, kv: &[u8]| Event {
        revision,
        sub: 0,
        key: bytes("a"),
        kind: EventKind::Put,
        kv: Bytes::copy_from_slice(kv),
        prev_kv: Bytes::new(),
    };
    let kv = |revision| model::encode_key_value(b"a", revision, revision, 1, b"", 0);
    for bad in [
        event(1, &kv(2)),
        event(2, b"\xff"),
        event(2, b""),
        event(4, &kv(4)),
        event(5, &kv(5)),
    ] {
        let mut fixture = Fixture::new();
        import(&mut fixture, &event(5, &kv(5))).unwrap();
        assert!(matches!(import(&mut fixture, &bad), Err(Error::Import(_))));
        assert!(matches!(fixture.writer.commit(), Err(Error::Failed)));
    }
    let mut fixture = Fixture::new();
    fixture.put("a", "1");
    for (revision, compacted) in [(1, -1), (5, 6), (5, -2)] {
        let result = fixture
            .writer
            .import_position(Revision(revision), Revision(compacted));
        assert!(matches!(result, Err(Error::Import(_))));
    }
}

/// The fault: a mutated backup was imported without an error and gave a corrupt store.
#[test]
fn import_accepts_orphan_deletes_only_in_compacted_history() {
    let delete = Event {
        revision: 5,
        sub: 0,
        key: bytes("a"),
        kind: EventKind::Delete,
        kv: model::encode_key_value(b"a", 0, 5, 0, b"", 0),
        prev_kv: Bytes::new(),
    };
    for (compacted, is_valid) in [(-1, false), (4, false), (5, true)] {
        let mut fixture = Fixture::new();
        import(&mut fixture, &delete).unwrap();
        let positioned = fixture.writer.import_position(Revision(7), Revision(compacted));
        assert_eq!(positioned.is_ok(), is_valid, "{compacted}: {positioned:?}");
        if is_valid {
            fixture.writer.commit().unwrap();
            fixture.store.verify().unwrap();
        }
    }
}

fn history(random: &mut SplitMix64) -> Model {
    let mut model = Model::new();
    for round in 0..40 {
        let key = bytes(&format!("key{}", random.below(8)));
        if random.percent(60) {
            model.put(&key, &bytes(&round.to_string()), round % 3);
        } else {
            model.delete_range(&KeyRange::Interval(key, bytes("key6")));
        }
        model.finish();
    }
    model
}

/// Returns whether etcd's compaction keeps this event.
pub(crate) fn is_kept(model: &Model, event: &Event) -> bool {
    let newest = model
        .events
        .iter()
        .rfind(|other| other.key == event.key && other.revision <= model.compacted);
    event.revision > model.compacted
        || newest == Some(event) && (event.kind == EventKind::Put || event.revision == model.compacted)
}

pub(crate) fn import(fixture: &mut Fixture, event: &Event) -> Result<(), Error> {
    let at = RevisionKey {
        main: Revision(event.revision),
        sub: event.sub,
    };
    fixture.writer.import(at, event.kind, &event.kv)
}
