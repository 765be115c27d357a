use std::fs;
use std::ops::Bound::Unbounded;
use std::path::Path;
use std::process::Command;
use storage::{Backend, Batch, ColumnFamily, Error};
use storage_rocksdb::{Options, open};

fn fill(store: &dyn Backend) {
    let mut batch = Batch::new();
    for n in 0..2000u32 {
        batch.put(
            ColumnFamily::Current,
            n.to_be_bytes().to_vec(),
            format!("value {n}").into_bytes(),
        );
    }
    store.write(batch).unwrap();
    store.flush().unwrap();
}

#[test]
fn open_store_is_locked() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("store");
    let store = open(&path, Options::default()).unwrap();
    assert!(matches!(
        open(&path, Options::default()),
        Err(Error::Locked { .. })
    ));
    drop(store);
    open(&path, Options::default()).unwrap();
}

/// The test starts itself again as the other process.
#[test]
fn store_of_another_process_is_locked() {
    const STORE: &str = "QUORATE_TEST_STORE";
    if let Some(path) = std::env::var_os(STORE) {
        assert!(matches!(
            open(Path::new(&path), Options::default()),
            Err(Error::Locked { .. })
        ));
        // Not a skip: this is the other process.
        return;
    }
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("store");
    let _store = open(&path, Options::default()).unwrap();
    let name = "directory::store_of_another_process_is_locked";
    let other = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", name])
        .env(STORE, &path)
        .output()
        .unwrap();
    assert!(
        other.status.success(),
        "{}",
        String::from_utf8_lossy(&other.stdout)
    );
}

#[test]
fn foreign_directory_is_rejected_unchanged() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path();
    fs::write(path.join("holiday.jpg"), "a picture").unwrap();
    let Err(Error::Open { reason, .. }) = open(path, Options::default()) else {
        panic!("opened")
    };
    assert!(reason.contains("holiday.jpg"), "{reason}");
    assert_eq!(fs::read_dir(path).unwrap().count(), 1, "nothing was added");

    let file = path.join("holiday.jpg");
    assert!(
        matches!(open(&file, Options::default()), Err(Error::Open { .. })),
        "a file is not a directory"
    );
}

#[test]
fn foreign_database_is_rejected_unchanged() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("store");
    let mut options = rocksdb::Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    drop(rocksdb::DB::open_cf(&options, &path, ["invoices"]).unwrap());
    let Err(Error::Open { reason, .. }) = open(&path, Options::default()) else {
        panic!("opened")
    };
    assert!(reason.contains("invoices"), "{reason}");
    let families = rocksdb::DB::list_cf(&options, &path).unwrap();
    assert_eq!(families, ["default", "invoices"], "nothing was added");
}

/// Catches a start that never ends: one flipped bit turned the manifest's second record into one of a recycled file,
/// and RocksDB read it for ever.
#[test]
fn endless_manifest_is_reported_as_corrupt() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("store");
    fill(&*open(&path, Options::default()).unwrap());
    let manifest = path.join(fs::read_to_string(path.join("CURRENT")).unwrap().trim_end());
    let mut bytes = fs::read(&manifest).unwrap();
    let second = 7 + usize::from(u16::from_le_bytes([bytes[4], bytes[5]]));
    assert_eq!(bytes[second + 6], 1, "a whole record");
    bytes[second + 6] = 5;
    fs::write(&manifest, bytes).unwrap();

    let Err(Error::Corrupt(corruption)) = open(&path, Options::default()) else {
        panic!("opened")
    };
    assert!(corruption.contains(&format!("at byte {second}")), "{corruption}");
}

#[test]
fn corrupt_files_are_reported() {
    let scratch = tempfile::tempdir().unwrap();
    let path = scratch.path().join("store");
    fill(&*open(&path, Options::default()).unwrap());
    let good = scratch.path().join("good");
    copy(&path, &good);

    // A truncated manifest is not tested: RocksDB regards it as the result of a crash and opens at an older flush.
    type Corruption = fn(&mut Vec<u8>);
    let kinds: [(&str, &str, &[Corruption]); 3] = [
        (".sst", "", &[flip, cut, remove_all]),
        ("", "MANIFEST-", &[flip, remove_all]),
        ("", "CURRENT", &[flip, cut, remove_all]),
    ];
    for (suffix, prefix, corruptions) in kinds {
        for corruption in corruptions {
            fs::remove_dir_all(&path).unwrap();
            copy(&good, &path);
            for file in fs::read_dir(&path).unwrap() {
                let file = file.unwrap();
                let name = file.file_name().into_string().unwrap();
                if name.ends_with(suffix) && name.starts_with(prefix) {
                    let mut bytes = fs::read(file.path()).unwrap();
                    corruption(&mut bytes);
                    fs::write(file.path(), bytes).unwrap();
                }
            }
            match read_all(&path) {
                Err(Error::Corrupt(_) | Error::Open { .. }) => {}
                other => panic!("{prefix}*{suffix}: {other:?}"),
            }
        }
    }

    fs::remove_dir_all(&path).unwrap();
    copy(&good, &path);
    assert_eq!(read_all(&path).unwrap(), 2000);
}

fn read_all(path: &Path) -> storage::Result<usize> {
    let store = open(path, Options::default())?;
    let snapshot = store.snapshot()?;
    let mut cursor = snapshot.scan(ColumnFamily::Current, (Unbounded, Unbounded))?;
    let mut rows = 0;
    while cursor.next()?.is_some() {
        rows += 1;
    }
    Ok(rows)
}

fn flip(bytes: &mut Vec<u8>) {
    let at = bytes.len() / 3;
    let flipped = bytes[at] ^ 0xff;
    bytes.splice(at..=at, [flipped]);
}

fn cut(bytes: &mut Vec<u8>) {
    bytes.truncate(bytes.len() / 2);
}

fn remove_all(bytes: &mut Vec<u8>) {
    bytes.clear();
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
    }
}
