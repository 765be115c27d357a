use super::*;
use std::panic::{AssertUnwindSafe, catch_unwind};

#[test]
fn only_the_remains_of_a_restore_are_replaced() {
    play();
}

support::seeded_bugs::test_detection!(the_tests_find_each_seeded_bug, TargetBug, || catch_unwind(play)
    .is_err());

fn play() {
    for wal_dir in [None, Some("logs/wal"), Some("data/wal")] {
        for end in [
            End::ErrorInStore,
            End::ErrorInLog,
            End::KillInStore,
            End::KillInLog,
            End::KillBetweenRenames,
        ] {
            interrupt_and_retry(wal_dir, end);
        }
    }
    keep_data();
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum End {
    ErrorInStore,
    ErrorInLog,
    KillInStore,
    KillInLog,
    KillBetweenRenames,
}

fn write(path: &Path, text: &str) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap();
    entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect()
}

fn restore(data_dir: &Path, wal_dir: Option<PathBuf>) -> Result {
    let fill = |dir: &Path| {
        write(&dir.join("new"), "");
        Ok(())
    };
    Target::new(data_dir.to_owned(), wal_dir)?.create(fill, fill)
}

fn interrupt_and_retry(wal_dir: Option<&str>, end: End) {
    let root = tempfile::tempdir().unwrap();
    let (data_dir, wal_dir) = (root.path().join("data"), wal_dir.map(|dir| root.path().join(dir)));
    let target = Target::new(data_dir.clone(), wal_dir.clone()).unwrap();
    let fill = |dir: &Path, error: End, kills: &[End]| {
        write(&dir.join("old"), "");
        if kills.contains(&end) {
            // Like a kill, this skips the cleanup.
            std::panic::resume_unwind(Box::new(()));
        }
        if end == error {
            return Err(Failure::error("damaged"));
        }
        Ok(())
    };
    let first = catch_unwind(AssertUnwindSafe(|| {
        target.create(
            |dir| fill(dir, End::ErrorInStore, &[End::KillInStore]),
            |dir| fill(dir, End::ErrorInLog, &[End::KillInLog, End::KillBetweenRenames]),
        )
    }));
    if let Ok(result) = first {
        assert!(result.is_err() && !data_dir.exists(), "{end:?}");
    }
    let store = data_dir.join("member/store");
    assert!(!store.exists() && !target.wal_dir.exists(), "{end:?}");
    if end == End::KillBetweenRenames {
        fs::rename(data_dir.join("member/store.unfinished"), &store).unwrap();
    }

    restore(&data_dir, wal_dir.clone()).unwrap();
    assert_eq!([names(&store), names(&target.wal_dir)], [["new"]; 2], "{end:?}");
    assert!(restore(&data_dir, wal_dir).is_err());
    // The same member, with a log that the operator has forgotten to name.
    assert!(restore(&data_dir, Some(root.path().join("other"))).is_err());
    assert_eq!(names(&store), ["new"]);
}

/// Tries data of a member in all combinations with what a restore leaves.
fn keep_data() {
    let used = format!("{}member 1\ncluster 2\n", snapshot::PLACEHOLDER_TEXT);
    let data = [
        ("member/snap/db", &used[..]),
        ("member/snap/db", "etcd's database"),
        ("member/snap/1-1.snap", ""),
        ("member/store.1/rows", ""),
        ("member/wal/0-0.wal", ""),
        ("notes", ""),
    ];
    let remains = [
        "member/store.unfinished/rows",
        "member/wal.restore-unfinished/0-0.wal",
    ];
    for (name, text) in data {
        for chosen in [&remains[..0], &remains[..1], &remains[1..], &remains] {
            let root = tempfile::tempdir().unwrap();
            chosen.iter().for_each(|name| write(&root.path().join(name), ""));
            write(&root.path().join(name), text);
            assert!(restore(root.path(), None).is_err(), "{name} with {chosen:?}");
            assert_eq!(fs::read_to_string(root.path().join(name)).unwrap(), text);
        }
    }
}

#[test]
fn a_running_restore_is_not_taken_for_remains() {
    let root = tempfile::tempdir().unwrap();
    let target = Target::new(root.path().to_owned(), None).unwrap();
    let store = |dir: &Path| {
        write(&dir.join("first"), "");
        assert!(restore(root.path(), None).is_err());
        Ok(())
    };
    target
        .create(store, |dir| fs::create_dir(dir).map_err(io_failure))
        .unwrap();
    assert_eq!(names(&root.path().join("member/store")), ["first"]);
}
