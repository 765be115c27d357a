//! Kills a swap after each of its changes, and runs it again, also with files that cannot be moved.

use super::*;
use std::cell::Cell;

fn fill(dirs: &Dirs, text: &str) {
    for path in [
        dirs.member().join("store"),
        dirs.wal.join("0.wal"),
        dirs.wal.join("1.wal"),
    ] {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
}

fn has(dirs: &Dirs, text: &str) -> bool {
    [
        dirs.member().join("store"),
        dirs.wal.join("0.wal"),
        dirs.wal.join("1.wal"),
    ]
    .iter()
    .all(|path| fs::read_to_string(path).is_ok_and(|found| found == text))
}

fn count_files(path: &Path) -> usize {
    fs::read_dir(path).map_or(1, |entries| {
        entries.map(|entry| count_files(&entry.unwrap().path())).sum()
    })
}

/// Returns whether the swap was killed, or the property that it has violated.
fn trial(wal: &str, old: Old, stuck: Option<&str>, changes: u32) -> Result<bool, &'static str> {
    let root = tempfile::tempdir().unwrap();
    let dirs = Dirs {
        data: root.path().join("data"),
        wal: root.path().join(wal),
    };
    fill(&dirs.aside("set-aside-1"), "oldest");
    fill(&dirs, "old");
    fill(&dirs.staged(), "new");
    let left = Cell::new(changes);
    let swap = Swap {
        dirs: &dirs,
        changed: &|| match left.replace(left.get().wrapping_sub(1)) {
            0 => Err(io::Error::other("killed")),
            _ => Ok(()),
        },
        rename: &|from, to| match stuck {
            Some(name) if from == dirs.data.join(name) || from == dirs.wal.join(name) => {
                Err(ErrorKind::ResourceBusy.into())
            }
            _ => fs::rename(from, to),
        },
        keep_owner: &|_| Ok(()),
    };
    let is_killed = swap.run(old).is_err_and(|error| error.to_string() == "killed");
    left.set(u32::MAX);
    if startup::data_dir::handoff::check_no_swap(&dirs.data).is_ok()
        && !has(&dirs, "old")
        && !has(&dirs, "new")
    {
        return Err("a member can start on partial data");
    }
    if stuck.is_some() {
        // It can only report the failure.
        let _ = swap.resume();
        startup::data_dir::handoff::check_no_swap(&dirs.data)
            .map_err(|_| "the member can never start again")?;
    }
    swap.resume().map_err(|_| "the second run fails")?;
    let expected: &[&str] = match old {
        _ if stuck.is_some() => &["old", "oldest"],
        _ if is_killed && has(&dirs, "old") => &["old", "oldest"],
        Old::Keep => &["new", "old", "oldest"],
        Old::Discard => &["new", "oldest"],
    };
    let found = [vec![dirs.clone()], dirs.previous().unwrap()].concat();
    if found.len() != expected.len() || !found.iter().zip(expected).all(|(dirs, text)| has(dirs, text)) {
        return Err("data is lost or mixed");
    }
    if count_files(root.path()) != 3 * expected.len() {
        return Err("files are left behind");
    }
    Ok(is_killed)
}

fn explore() -> Result<(), String> {
    for wal in ["log", "data/member/wal", "data"] {
        let in_log = (!wal.contains("member")).then_some("1.wal");
        for (old, stuck) in [
            (Old::Keep, None),
            (Old::Discard, None),
            (Old::Keep, Some("member")),
            (Old::Discard, in_log),
        ] {
            let mut changes = 0;
            let describe = |changes, fault| format!("{wal}, {old:?}, {stuck:?}, {changes}: {fault}");
            while trial(wal, old, stuck, changes).map_err(|fault| describe(changes, fault))? {
                changes += 1;
            }
        }
    }
    Ok(())
}

#[test]
fn a_killed_swap_loses_nothing() {
    assert_eq!(explore(), Ok(()));
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, SwapBug, || explore().is_err());
