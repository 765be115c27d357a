//! Corrupted files must not lead to wrong reads.

use super::engine::Engine;
use crate::backend::{Backend, Result};
use crate::{Batch, ColumnFamily};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::Unbounded;
use std::path::{Path, PathBuf};

const ROUNDS: u32 = 6;
const ROWS: u32 = 120;

/// Number of trials by outcome.
#[derive(Debug, Default)]
struct Outcomes {
    open_failed: u32,
    read_failed: u32,
    intact: u32,
    earlier_batch: u32,
}

/// Corrupts copies of a store, `trials` in total over all files: a file is removed or truncated, or a bit flips.
/// Afterwards, either the store does not open, or a read fails, or all data is intact, because the file was obsolete.
/// The store may also be at an earlier batch, as after a crash. No read may return anything else. The environment
/// variable `DAMAGES` overrides `trials`.
///
/// # Panics
/// Panics if the store returns data that it never contained, and prints the corruption.
pub fn corrupted_files(engine: &dyn Engine, scratch: &Path, trials: u32) {
    let trials = std::env::var("DAMAGES").map_or(trials, |text| text.parse().expect("DAMAGES is a number"));
    let original = scratch.join("store");
    let states = write(engine, &original);
    let last = states.last().expect("something was written");
    let files = files(&original);
    let mut outcomes: BTreeMap<String, Outcomes> = BTreeMap::new();
    let mut rng_state = 0x9e37_79b9_7f4a_7c15u64;
    for trial in 0..trials {
        let file = &files[trial as usize % files.len()];
        let image = scratch.join("image");
        copy(&original, &image);
        let corruption = corrupt(&image.join(file), trial / files.len() as u32, &mut rng_state);
        let trial_name = format!("{}: {corruption}", file.display());
        println!("{trial_name}");
        let outcome = outcomes.entry(kind(file)).or_default();
        match engine.open(&image) {
            Err(_) => outcome.open_failed += 1,
            Ok(store) => match content(&*store) {
                Err(_) => outcome.read_failed += 1,
                Ok(found) if found == *last => outcome.intact += 1,
                Ok(found) if states.contains(&found) => outcome.earlier_batch += 1,
                Ok(_) => panic!("{trial_name}: the store returned data that it never contained"),
            },
        }
        std::fs::remove_dir_all(&image).expect("an image can be removed");
    }
    for (kind, outcome) in outcomes {
        println!("{kind}: {outcome:?}");
    }
}

/// All rows of all column families.
type Content = Vec<(ColumnFamily, Vec<u8>, Vec<u8>)>;

/// Creates a store with several files. Returns its contents after each batch.
fn write(engine: &dyn Engine, dir: &Path) -> Vec<Content> {
    let store = engine.open(dir).expect("a new store");
    let mut states = vec![Vec::new()];
    for round in 1..=ROUNDS {
        let mut batch = Batch::new();
        for family in ColumnFamily::ALL {
            batch.put(family, "round", round.to_string());
            for row in (0..ROWS).filter(|row| row % round == 0) {
                let key = format!("row/{row:05}");
                match (row + round) % 7 {
                    0 => batch.delete(family, key),
                    _ => batch.put(family, key, format!("{round}/{row}/").repeat(round as usize)),
                }
            }
        }
        batch.delete_range(
            ColumnFamily::Log,
            format!("row/{round:05}"),
            format!("row/{:05}", round + 3),
        );
        store.write(batch).expect("a write");
        states.push(content(&*store).expect("a sound store"));
        if round % 2 == 0 {
            store.flush().expect("a flush");
        }
        if round == 4 {
            store.defragment().expect("defragmentation succeeds");
        }
    }
    states
}

/// Returns all rows. Reads them in both directions and key by key, and compares the results.
fn content(store: &dyn Backend) -> Result<Content> {
    let snapshot = store.snapshot()?;
    let mut all = Vec::new();
    for family in ColumnFamily::ALL {
        let mut rows = Vec::new();
        let mut cursor = snapshot.scan(family, (Unbounded, Unbounded))?;
        while let Some((key, value)) = cursor.next()? {
            rows.push((family, key.to_vec(), value.to_vec()));
        }
        let mut back = Vec::new();
        let mut cursor = snapshot.scan(family, (Unbounded, Unbounded))?;
        while let Some((key, value)) = cursor.prev()? {
            back.push((family, key.to_vec(), value.to_vec()));
        }
        back.reverse();
        assert!(rows == back, "{family:?} differs when read backwards");
        let keys: BTreeSet<Vec<u8>> = (0..ROWS)
            .map(|row| format!("row/{row:05}").into_bytes())
            .collect();
        for key in keys {
            let found = store.get(family, &key)?;
            let scanned = rows.iter().find(|(_, scanned, _)| *scanned == key);
            assert!(
                found.as_deref() == scanned.map(|(_, _, value)| value.as_slice()),
                "{family:?} returns another value for {key:?} in a point read"
            );
        }
        all.extend(rows);
    }
    Ok(all)
}

/// Returns the relative paths of all files below a directory.
pub(super) fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut dirs = vec![dir.to_owned()];
    while let Some(next) = dirs.pop() {
        for entry in std::fs::read_dir(next).expect("a directory") {
            let path = entry.expect("an entry").path();
            match path.is_dir() {
                true => dirs.push(path),
                false => found.push(path.strip_prefix(dir).expect("below it").to_owned()),
            }
        }
    }
    found.sort();
    found
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("a directory for an image");
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let target = to.join(entry.file_name());
        match entry.path().is_dir() {
            true => copy(&entry.path(), &target),
            false => drop(std::fs::copy(entry.path(), target).expect("a copy")),
        }
    }
}

/// Corrupts a file, in another way each time. Returns a description.
fn corrupt(path: &Path, attempt: u32, rng_state: &mut u64) -> String {
    let mut bytes = std::fs::read(path).expect("a file");
    *rng_state = rng_state
        .wrapping_mul(6_364_136_223_846_793_005)
        .wrapping_add(1_442_695_040_888_963_407);
    let random = (*rng_state >> 20) as usize;
    match attempt {
        0 => {
            std::fs::remove_file(path).expect("a file can go");
            return "removed".to_owned();
        }
        _ if bytes.is_empty() => return "empty, unchanged".to_owned(),
        1 => {
            bytes.truncate(random % bytes.len());
            std::fs::write(path, &bytes).expect("a write");
            return format!("truncated to {} bytes", bytes.len());
        }
        _ => {}
    }
    // Ignore the trailing zeros, which are most of some files and never interesting.
    let end = bytes
        .iter()
        .rposition(|byte| *byte != 0)
        .map_or(bytes.len(), |last| last + 1);
    let (at, bit) = (random % end, random / end % 8);
    bytes[at] ^= 1 << bit;
    std::fs::write(path, &bytes).expect("a write");
    format!("bit {bit} of byte {at} of {}", bytes.len())
}

/// Returns the file name without digits, which files of the same type have in common.
fn kind(path: &Path) -> String {
    let text = path.display().to_string();
    text.replace(|character: char| character.is_ascii_digit(), "")
}
