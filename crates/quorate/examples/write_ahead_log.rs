// Makes a group of entries durable with one sync, and reads them back after a restart.

use quorate::wal::{Options, Record, Wal};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let directory = tempfile::tempdir()?;
    let path = directory.path().join("log");

    let mut log = Wal::create(&path, b"account 42", Options::default())?;
    log.append(&[entry(1, b"deposit 100"), entry(2, b"withdraw 30")])?;
    // Only after this may the entries be acknowledged.
    log.sync()?;
    drop(log);

    let (_log, recovered) = Wal::open(&path, Options::default())?;
    for entry in &recovered.entries {
        println!("{}: {}", entry.index, entry.data.escape_ascii());
    }
    assert_eq!(recovered.metadata, "account 42");
    assert_eq!(recovered.entries[1].data, "withdraw 30");
    Ok(())
}

fn entry(index: u64, data: &[u8]) -> Record<'_> {
    Record::Entry {
        kind: 0,
        index,
        term: 1,
        data,
    }
}
