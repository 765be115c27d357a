//! The attribute in a small project, as cargo and the test runner see it.

use std::path::Path;
use std::process::Command;

const TESTS: &str = r#"
use prerequisites::needs;

#[needs("sh")]
#[test]
fn installed() {}

#[needs("sh", "program-that-does-not-exist")]
#[test]
fn not_installed() {
    std::process::Command::new("program-that-does-not-exist").status().unwrap();
}

#[needs(etcd)]
#[test]
fn variable() {
    std::env::var("ETCD_BIN").unwrap();
}

#[needs(exclusive_machine)]
#[test]
fn alone() {}
"#;

/// Runs the tests of the project with these variables. Returns lines such as `installed ... ok`.
fn results(project: &Path, variables: &[&str]) -> Vec<String> {
    let output = Command::new(env!("CARGO"))
        .args(["test", "--offline", "--lib", "--target-dir=target"])
        .current_dir(project)
        .env_remove("CI")
        .env_remove("ETCD_BIN")
        .env_remove("QUORATE_ALONE")
        .envs(variables.iter().map(|name| (name, "1")))
        .output()
        .expect("cargo runs");
    let text = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("test result: "), "{text}{errors}");
    let lines = text.lines().filter(|line| line.contains(" ... "));
    let mut lines: Vec<String> = lines.map(|line| line.replacen("test ", "", 1)).collect();
    lines.sort();
    lines
}

/// Fault: a test that cannot run passes, is ignored in CI, or stays ignored after its variable was set.
#[test]
fn tests_are_ignored_only_while_a_prerequisite_is_missing() {
    let project = tempfile::tempdir().unwrap();
    let manifest = format!(
        "[package]\nname = 'example'\nedition = '2024'\n[lib]\npath = 'lib.rs'\n[workspace]\n\
         [dependencies]\nprerequisites.path = {:?}\n",
        env!("CARGO_MANIFEST_DIR")
    );
    std::fs::write(project.path().join("Cargo.toml"), manifest).unwrap();
    std::fs::write(project.path().join("lib.rs"), TESTS).unwrap();

    let not_alone = "alone_with_exclusive_machine ... ignored, needs the machine for itself \
                     (QUORATE_ALONE=1, --test-threads=1)";
    let not_installed = "not_installed ... ignored, needs program-that-does-not-exist in the PATH";
    let installed = "installed ... ok";
    assert_eq!(
        results(project.path(), &[]),
        [
            not_alone,
            installed,
            not_installed,
            "variable ... ignored, needs the output of scripts/etcd in ETCD_BIN"
        ]
    );
    assert_eq!(
        results(project.path(), &["ETCD_BIN", "QUORATE_ALONE"]),
        [
            "alone_with_exclusive_machine ... ok",
            installed,
            not_installed,
            "variable ... ok"
        ]
    );
    assert_eq!(
        results(project.path(), &["CI"]),
        [
            not_alone,
            installed,
            "not_installed ... FAILED",
            "variable ... FAILED"
        ]
    );
}
