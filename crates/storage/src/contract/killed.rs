//! Kills a process while it writes.

use super::engine::Engine;
use crate::backend::Backend;
use crate::{Batch, ColumnFamily};
use std::io::{BufRead, BufReader};
use std::ops::Bound::{Included, Unbounded};
use std::path::Path;
use std::process::{Command, Stdio};

/// Environment variable with the path of the store, set for the process that will be killed.
const STORE: &str = "QUORATE_KILLED_STORE";
const KILLS: usize = 3;
const FLUSHES_BEFORE_KILL: usize = 4;
/// More than small memtables can hold, so that the engine flushes by itself too.
const ROUNDS_PER_FLUSH: u32 = 200;
const ROWS_PER_ROUND: u32 = 60;

/// Kills a process several times while it writes to a store, and checks for partial batches and lost flushes. The
/// engine should use small memtables, so that it constantly writes files and compacts.
///
/// The caller must be the test with the full path `test` and do nothing else, because it is started again as the other
/// process.
///
/// # Panics
/// Panics if the engine violates the contract.
pub fn killed_while_writing(engine: &dyn Engine, scratch: &Path, test: &str) {
    if let Some(store) = std::env::var_os(STORE) {
        write_forever(&*engine.open(Path::new(&store)).unwrap());
    }
    let dir = scratch.join("store");
    for _ in 0..KILLS {
        let mut writer = Command::new(std::env::current_exe().unwrap())
            .args(["--exact", test, "--nocapture"])
            .env(STORE, &dir)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(writer.stdout.take().unwrap())
            .lines()
            .map(Result::unwrap);
        let flushed = lines.filter_map(|line| line.strip_prefix("flushed ")?.parse::<u32>().ok());
        let flushed = flushed
            .take(FLUSHES_BEFORE_KILL)
            .last()
            .expect("the writer flushes");
        writer.kill().unwrap();
        writer.wait().unwrap();
        let found = check(&*engine.open(&dir).unwrap());
        assert!(found >= flushed, "round {flushed} was flushed, {found} was found");
    }
}

fn write_forever(store: &dyn Backend) -> ! {
    let mut flushed = 0;
    for round in check(store) + 1..u32::MAX {
        let mut batch = Batch::new();
        for family in ColumnFamily::ALL {
            batch.put(family, "round", round.to_string());
        }
        for row in 0..ROWS_PER_ROUND {
            batch.put(ColumnFamily::Log, log_key(round, row), vec![round as u8; 700]);
        }
        batch.delete_range(
            ColumnFamily::Log,
            log_key(0, 0),
            log_key(round.saturating_sub(100), 0),
        );
        store.write(batch).unwrap();
        if round % ROUNDS_PER_FLUSH == 0 {
            store.flush().unwrap();
            flushed = round;
            println!("flushed {round}");
        }
        let durable = store.get_durable(ColumnFamily::Meta, b"round").unwrap();
        let durable = durable.map_or(0, |round| parse(&round));
        if durable > flushed {
            flushed = durable;
            println!("flushed {durable}");
        }
    }
    unreachable!("killed long before the numbers run out")
}

fn parse(round: &[u8]) -> u32 {
    std::str::from_utf8(round).unwrap().parse().unwrap()
}

/// Keys start with a digit, so they sort before "round".
fn log_key(round: u32, row: u32) -> String {
    format!("{round:010} {row:05}")
}

/// Checks that the store is in the state after one of the rounds. Returns the round, or 0 if the store is empty.
fn check(store: &dyn Backend) -> u32 {
    let snapshot = store.snapshot().unwrap();
    let rounds = ColumnFamily::ALL.map(|family| {
        let round = snapshot.get(family, b"round").unwrap();
        round.map_or(0, |round| parse(&round))
    });
    assert!(
        rounds.iter().all(|round| *round == rounds[0]),
        "partial batch: {rounds:?}"
    );
    let mut log = snapshot
        .scan(ColumnFamily::Log, (Included(b"0"), Unbounded))
        .unwrap();
    for round in rounds[0].saturating_sub(100).max(1)..=rounds[0] {
        for row in 0..ROWS_PER_ROUND {
            let (key, value) = log.next().unwrap().expect("a row for each that was written");
            assert_eq!(key, log_key(round, row).as_bytes());
            assert_eq!(value, vec![round as u8; 700]);
        }
    }
    let last = log.next().unwrap().map(|(key, _)| key.to_vec());
    assert_eq!(
        last.as_deref(),
        (rounds[0] > 0).then_some(&b"round"[..]),
        "nothing of a later round"
    );
    rounds[0]
}
