//! Corrupts the last 64 KiB of a log at every offset: truncation, zeros, noise, lost sectors of the last group, and the
//! same before groups that prove it was durable. `LOG_DAMAGE=1` tests every byte instead of a sample.

use crate::util::{METADATA, commit, entry};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use support::SplitMix64;
use wal::{Dir, Entry, Error, MemoryDir, Options, Wal};

const WINDOW: usize = 64 << 10;

fn options() -> Options {
    Options {
        segment_bytes: 128 << 10,
        background: false,
        fsync: true,
    }
}

/// A log of some hundred groups: its file, the offsets of the groups, and the entries.
struct Written {
    name: String,
    bytes: Vec<u8>,
    /// For each group, its offset and the number of entries before it.
    groups: Vec<(usize, usize)>,
    entries: Vec<Entry>,
    end: usize,
}

fn written() -> Written {
    let dir = MemoryDir::new();
    let mut wal = Wal::create_in(Arc::new(dir.clone()), METADATA, options()).expect("create");
    let mut random = SplitMix64(64);
    let (mut groups, mut entries) = (Vec::new(), Vec::<Entry>::new());
    let used = |dir: &MemoryDir| {
        let name = dir.list().expect("list").remove(0);
        let bytes = dir.read(&name).expect("read");
        let end = bytes.iter().rposition(|byte| *byte != 0).expect("something") + 1;
        (name, bytes, end.next_multiple_of(8))
    };
    loop {
        let (name, bytes, end) = used(&dir);
        if end > WINDOW + 4096 {
            return Written {
                name,
                bytes,
                groups,
                entries,
                end,
            };
        }
        groups.push((end, entries.len()));
        let group: Vec<Entry> = (0..1 + random.below(4))
            .map(|n| {
                let data: Vec<u8> = (0..random.below(700)).map(|_| random.next() as u8 | 1).collect();
                entry(entries.len() as u64 + 1 + n, 1, &data)
            })
            .collect();
        commit(&mut wal, &group, b"state").expect("commit");
        entries.extend(group);
    }
}

fn open(log: &Written, bytes: Vec<u8>) -> wal::Result<Vec<Entry>> {
    let dir = MemoryDir::new();
    dir.write(&log.name, bytes);
    Ok(Wal::open_in(Arc::new(dir), options())?.1.entries)
}

/// Calls `check` with every offset, on all CPUs.
fn for_each_offset(offsets: Vec<usize>, check: impl Fn(usize) + Sync) {
    let next = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(|| {
                while let Some(at) = offsets.get(next.fetch_add(1, Ordering::Relaxed)) {
                    check(*at);
                }
            });
        }
    });
}

fn sample(from: usize, to: usize, step: usize) -> Vec<usize> {
    let all = std::env::var_os("LOG_DAMAGE").is_some();
    (from..to).step_by(if all { 1 } else { step }).collect()
}

/// Catches a log that loses complete groups before a truncated or overwritten part, or returns entries that were never
/// written.
#[test]
fn complete_groups_before_a_bad_tail_are_recovered() {
    let log = written();
    let offsets = sample(log.end - WINDOW, log.end, 7);
    let count = offsets.len() * 3;
    for_each_offset(offsets, |at| {
        let mut random = SplitMix64(at as u64);
        // Entries of the groups that end before this offset.
        let whole = log.groups.iter().rev().find(|(start, _)| *start <= at);
        let at_least = whole.map_or(0, |(_, before)| *before);
        let mut zeros = log.bytes.clone();
        zeros[at..].fill(0);
        let mut noise = log.bytes.clone();
        noise[at..]
            .iter_mut()
            .for_each(|byte| *byte = random.next() as u8);
        let cases = [
            ("cut", log.bytes[..at].to_vec()),
            ("zeros", zeros),
            ("noise", noise),
        ];
        for (what, bytes) in cases {
            match open(&log, bytes) {
                Ok(entries) => {
                    assert!(
                        entries.len() >= at_least,
                        "{what} at {at}: {} of {at_least}",
                        entries.len()
                    );
                    assert_eq!(entries, log.entries[..entries.len()], "{what} at {at}");
                }
                // Noise in a record with an intact header can look like corruption. Then the log does not open, which
                // loses nothing.
                Err(Error::Corrupt { .. }) if what == "noise" => {}
                Err(error) => panic!("{what} at {at}: {error}"),
            }
        }
    });
    println!("{count} ends of a log");
}

/// Catches a torn last group that is taken for corruption, whichever of its sectors are lost.
#[test]
fn last_group_may_lose_any_sectors() {
    let dir = MemoryDir::new();
    let mut wal = Wal::create_in(Arc::new(dir.clone()), METADATA, options()).expect("create");
    let durable: Vec<Entry> = (1..=20).map(|index| entry(index, 1, &[7; 200])).collect();
    commit(&mut wal, &durable, b"state").expect("commit");
    let name = dir.list().expect("list").remove(0);
    let before = dir.read(&name).expect("read");
    let group: Vec<Entry> = (21..=60)
        .map(|index| entry(index, 1, &[index as u8; 300]))
        .collect();
    commit(&mut wal, &group, b"later").expect("commit");
    let after = dir.read(&name).expect("read");
    let all = [durable.clone(), group].concat();
    let sectors: Vec<usize> = (0..after.len() / 512)
        .filter(|n| before[n * 512..][..512] != after[n * 512..][..512])
        .collect();
    let rounds = sample(0, 20_000, 4);
    let count = rounds.len();
    for_each_offset(rounds, |round| {
        let mut random = SplitMix64(round as u64);
        let unit = if random.one_in(3) { 8 } else { 1 };
        let mut torn = after.clone();
        let mut lost = false;
        for sector in &sectors {
            if SplitMix64((round * 1000 + sector / unit) as u64).one_in(2) {
                torn[sector * 512..][..512].copy_from_slice(&before[sector * 512..][..512]);
                lost = true;
            }
        }
        let dir = MemoryDir::new();
        dir.write(&name, torn);
        let opened = Wal::open_in(Arc::new(dir), options());
        let (_, recovered) = opened.unwrap_or_else(|error| panic!("round {round}: {error}"));
        let found = recovered.entries.len();
        assert!(
            found >= durable.len() && (lost || found == all.len()),
            "round {round}: {found} entries"
        );
        assert_eq!(recovered.entries, all[..found], "round {round}");
    });
    println!("{count} torn groups");
}

/// Catches the truncation of durable data: if a later group proves that the data was durable, the log must refuse to
/// open. The message must say what to do.
#[test]
fn corruption_before_a_durable_group_is_never_truncated() {
    let log = written();
    let (last, _) = log.groups[log.groups.len() - 1];
    let offsets = sample(log.end - WINDOW, last - 512, 5);
    let count = offsets.len() * 3;
    for_each_offset(offsets, |at| {
        let mut random = SplitMix64(at as u64);
        let mut cases = Vec::new();
        let mut zeros = log.bytes.clone();
        zeros[at..at + 256].fill(0);
        cases.push(("zeros", zeros));
        let mut noise = log.bytes.clone();
        noise[at..at + 256]
            .iter_mut()
            .for_each(|byte| *byte = random.next() as u8);
        cases.push(("noise", noise));
        let mut flipped = log.bytes.clone();
        flipped[at] ^= 1 << random.below(8);
        cases.push(("a flipped bit", flipped));
        for (what, bytes) in cases {
            if bytes == log.bytes {
                continue;
            }
            match open(&log, bytes) {
                Err(error @ Error::Corrupt { .. }) => {
                    let text = error.to_string();
                    assert!(
                        text.contains("rebuild this member"),
                        "the message does not say what to do: {text}"
                    );
                }
                Err(error) => panic!("{what} at {at}: {error}"),
                Ok(entries) => panic!("{what} at {at} went unnoticed: {} entries", entries.len()),
            }
        }
    });
    println!("{count} corruptions before durable groups");
}

/// Catches records or segments that are accepted although they are valid only at another place or an earlier time.
#[test]
fn swapped_records_and_old_segments_are_rejected() {
    let log = written();
    for pair in log.groups.windows(3) {
        let (a, b, c) = (pair[0].0, pair[1].0, pair[2].0);
        let mut swapped = log.bytes[..a].to_vec();
        swapped.extend_from_slice(&log.bytes[b..c]);
        swapped.extend_from_slice(&log.bytes[a..b]);
        swapped.extend_from_slice(&log.bytes[c..]);
        match open(&log, swapped) {
            Err(Error::Corrupt { .. }) => {}
            // Nothing follows the last two groups, so nothing proves that they were durable.
            Ok(entries) if c + 2 * 4096 > log.end => assert_eq!(entries, log.entries[..entries.len()]),
            other => panic!(
                "groups at {a} and {b} swapped: {:?}",
                other.map(|entries| entries.len())
            ),
        }
    }

    // Restore a single segment from an older backup: the next segment does not continue it.
    let dir = MemoryDir::new();
    let small = Options {
        segment_bytes: 8192,
        ..options()
    };
    let mut wal = Wal::create_in(Arc::new(dir.clone()), METADATA, small.clone()).expect("create");
    let mut old_segments = Vec::new();
    for index in 1..=200 {
        commit(&mut wal, &[entry(index, 1, &[index as u8; 150])], b"state").expect("commit");
        if index == 100 {
            let mut names = dir.list().expect("list");
            names.sort();
            let name = names
                .into_iter()
                .rfind(|name| name.ends_with(".wal"))
                .expect("a segment");
            old_segments.push((name.clone(), dir.read(&name).expect("read")));
        }
    }
    drop(wal);
    for (name, bytes) in old_segments {
        let today = dir.read(&name).expect("it is there still");
        assert_ne!(today, bytes);
        dir.write(&name, bytes);
        let result = Wal::open_in(Arc::new(dir.clone()), small.clone());
        assert!(
            matches!(result, Err(Error::Corrupt { .. })),
            "an old segment was accepted"
        );
        dir.write(&name, today);
    }
}
