//! Compares the output of tests with recorded files.
//!
//! `UPDATE_GOLDENFILES=1 cargo test -p CRATE` records the output again. Review the difference before committing it.

#[doc(hidden)]
pub mod markdown;

use std::fmt::Write;
use std::path::Path;

/// Compares a file with what it should contain, or records that.
///
/// # Panics
///
/// Panics at the first difference, and if the file cannot be read or written.
#[track_caller]
pub fn check(path: impl AsRef<Path>, actual: &str) {
    let path = path.as_ref();
    if std::env::var_os("UPDATE_GOLDENFILES").is_some() {
        std::fs::write(path, actual).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        return;
    }
    let recorded =
        std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    if recorded == actual {
        return;
    }
    let same = recorded
        .lines()
        .zip(actual.lines())
        .take_while(|(recorded, actual)| recorded == actual)
        .count();
    let line = |text: &str| text.lines().nth(same).unwrap_or("(end of file)").to_owned();
    panic!(
        "{}:{}: the output has changed\nrecorded: {}\nactual:   {}\nUPDATE_GOLDENFILES=1 records it again",
        path.display(),
        same + 1,
        line(&recorded),
        line(actual)
    );
}

/// Checks all files of a directory. `run` gets the text of a file, and returns what it should be: the same commands with
/// their actual output.
///
/// # Panics
///
/// Panics at the first difference, and if there are no files.
#[track_caller]
pub fn check_scripts(dir: impl AsRef<Path>, mut run: impl FnMut(&str) -> String) {
    let dir = dir.as_ref();
    let entries = std::fs::read_dir(dir).unwrap_or_else(|error| panic!("{}: {error}", dir.display()));
    let mut paths: Vec<_> = entries.flatten().map(|entry| entry.path()).collect();
    paths.sort();
    assert!(!paths.is_empty(), "{} has no scripts", dir.display());
    for path in paths {
        let recorded =
            std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        check(&path, &run(&recorded));
    }
}

/// Runs a script of blocks, which are separated by empty lines. Each has commands, a line `---`, and the output of each
/// command. Lines that begin with `#` are comments.
pub fn run_blocks(script: &str, mut run: impl FnMut(&str) -> String) -> String {
    let mut blocks = Vec::new();
    for block in script.trim_matches('\n').split("\n\n") {
        let commands = block.split("\n---").next().unwrap_or(block).trim_matches('\n');
        let mut printed = format!("{commands}\n---\n");
        for line in commands
            .lines()
            .filter(|line| !line.starts_with('#') && !line.trim().is_empty())
        {
            for output in format!("{line} → {}", run(line)).trim_end().lines() {
                // Cannot fail: it writes to a string.
                let _ = writeln!(printed, "{}", output.trim_end());
            }
        }
        blocks.push(printed.trim_end().to_owned());
    }
    blocks.join("\n\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_keep_their_commands_and_get_new_output() {
        let script = "# Adds.\nadd 1\nadd 2\n---\nadd 1 → old\n\nadd 3\n";
        let mut sum = 0;
        let output = run_blocks(script, |line| {
            sum += line[4..].parse::<i32>().unwrap();
            sum.to_string()
        });
        let expected = "# Adds.\nadd 1\nadd 2\n---\nadd 1 → 1\nadd 2 → 3\n\nadd 3\n---\nadd 3 → 6\n";
        assert_eq!(output, expected);
    }

    #[test]
    #[should_panic(expected = "the output has changed")]
    fn a_difference_is_found() {
        check(
            concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml"),
            "[package]\nname = \"x\"",
        );
    }
}
