//! The runner, on a script that stands in for a test program.

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

fn run(directory: &Path, arguments: &str) -> (bool, String) {
    let artifact = serde_json::json!({
        "manifest_path": directory.join("Cargo.toml"),
        "target": {"name": "it", "kind": ["test"]},
        "profile": {"test": true},
        "executable": concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/fake-tests"),
    });
    fs::write(
        directory.join("build"),
        format!("{artifact}\n{{\"executable\":null}}\n"),
    )
    .unwrap();
    let output = Command::new(env!("CARGO_BIN_EXE_test-runner"))
        .current_dir(directory)
        .args(["build", "--times=times", "--jobs=2"])
        .args(arguments.split(' '))
        .output()
        .unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn only_a_reported_success_passes_and_nothing_is_retried() {
    let directory = tempfile::tempdir().unwrap();
    let (success, text) = run(directory.path(), "--timeout=600 --skip=::hangs");
    assert!(!success);
    for expected in [
        "::passes ... ok",
        "::fails stdout ----\nexit status 101\n| the reason",
        "::crashes stdout ----\nkilled by signal 9",
        "::exits_early stdout ----\nended without a result",
        "::is_ignored ... ignored, needs Go",
        "FAILED. 1 passed; 3 failed; 1 ignored; 0 measured; 1 filtered out",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }
    let read = |name| fs::read_to_string(directory.path().join(name)).unwrap();
    assert_eq!(read("started").matches("fails").count(), 1);
    assert_eq!(read("times").lines().count(), 5);
    assert!(run(directory.path(), "--timeout=600 --only=::passes").0);
}

#[test]
fn a_test_that_hangs_is_killed_with_its_children() {
    let directory = tempfile::tempdir().unwrap();
    let lock = File::create(directory.path().join("lock")).unwrap();
    let (success, text) = run(directory.path(), "--timeout=1 --only=::hangs");
    assert!(!success && text.contains("timed out after 1 s"), "{text}");
    // A child that had survived would hold it for a day.
    lock.lock().unwrap();
}
