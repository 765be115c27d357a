//! Adds up the counts of tests that share a range of seeds, and may run in separate processes.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

pub(crate) const PARTS: u64 = 10;

pub(crate) type Counts = BTreeMap<String, u64>;

/// Returns the seeds of one part.
pub(crate) fn part_of(seeds: &Range<u64>, part: u64) -> Range<u64> {
    let start = |part| seeds.start + (seeds.end - seeds.start) * part / PARTS;
    start(part)..start(part + 1)
}

/// Saves the counts of one part. Returns the sum of all parts, unless another one has yet to finish.
pub(crate) fn finish(seeds: &Range<u64>, part: u64, counts: &Counts) -> io::Result<Option<Counts>> {
    // Runs are deterministic, so saved counts are valid until this program is built again.
    let program = fs::metadata(std::env::current_exe()?)?;
    let name = format!("sim-{}.{}-{seeds:?}", program.mtime(), program.mtime_nsec());
    let dir = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    fs::create_dir_all(&dir)?;
    let lines: Vec<String> = counts
        .iter()
        .map(|(name, count)| format!("{name}={count}"))
        .collect();
    let file = tempfile::NamedTempFile::new_in(&dir)?;
    fs::write(&file, lines.join("\n"))?;
    file.persist(dir.join(part.to_string()))?;

    let mut sum = Counts::new();
    for part in 0..PARTS {
        let path = dir.join(part.to_string());
        if !path.try_exists()? {
            return Ok(None);
        }
        for line in fs::read_to_string(path)?.lines() {
            let (name, count) = line.split_once('=').unwrap();
            *sum.entry(name.to_owned()).or_default() += count.parse::<u64>().unwrap();
        }
    }
    Ok(Some(sum))
}

#[test]
fn last_part_gets_the_sum_of_all() {
    // No simulation uses these seeds.
    let seeds = u64::MAX - 37..u64::MAX;
    let mut sum = None;
    for part in 0..PARTS {
        let counts = Counts::from([("seeds".to_owned(), part_of(&seeds, part).count() as u64)]);
        sum = finish(&seeds, part, &counts).unwrap();
    }
    assert_eq!(sum.unwrap()["seeds"], 37);
}
