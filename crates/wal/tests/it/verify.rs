//! The verification of an open log.

use crate::util::{create, open};
use wal::{Dir, Error, MemoryDir, Record};

/// Catches damage that only the next start would find, and false alarms.
#[test]
fn the_verification_finds_what_a_start_would_reject() {
    let dir = MemoryDir::new();
    let mut wal = create(&dir);
    for index in 1..=60 {
        let entry = Record::Entry {
            kind: 0,
            index,
            term: 1,
            data: &[7; 300],
        };
        wal.append(&[Record::State(b"state"), entry]).unwrap();
        wal.sync().unwrap();
    }
    let verify = || wal.reader().verify(&|_| true);
    assert!(verify().unwrap() > Some(60 * 300));
    let mut found = 0;
    for name in dir.list().unwrap().iter().filter(|name| name.ends_with(".wal")) {
        let intact = dir.read(name).unwrap();
        for at in (0..intact.len()).step_by(37) {
            let mut bytes = intact.clone();
            bytes[at] ^= 1 << (at % 8);
            dir.write(name, bytes);
            let is_lost = !open(&dir.crash(0)).is_ok_and(|(_, log)| log.entries.len() == 60);
            let is_found = matches!(verify(), Err(Error::Corrupt { .. }));
            assert_eq!(is_found, is_lost, "{name} at {at}");
            found += u32::from(is_found);
        }
        dir.write(name, intact);
    }
    assert!(found > 400, "{found}");
}
