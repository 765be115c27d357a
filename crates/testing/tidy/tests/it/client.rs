//! What a program compiles if it needs only the Rust client.

use std::collections::BTreeSet;
use std::process::Command;

/// Raise this only for a dependency that every application should pay for.
const CRATES_MAX: usize = 145;

/// Returns the names and versions of `quorate-client` and of all that it needs to be built.
fn crates(flags: &[&str]) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args("tree --offline --locked -p quorate-client --edges no-dev --prefix none".split(' '))
        .args(["--target", "x86_64-unknown-linux-gnu"])
        .args(flags)
        .env_remove("CARGO_RESOLVER_FEATURE_UNIFICATION")
        .current_dir(crate::root())
        .output()
        .expect("cargo tree runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let text = String::from_utf8_lossy(&output.stdout);
    let name = |line: &str| line.split(" (").next().unwrap_or_default().to_owned();
    text.lines().map(name).collect()
}

fn has(crates: &BTreeSet<String>, name: &str) -> bool {
    crates.iter().any(|line| line.split(' ').next() == Some(name))
}

/// Fault: a manifest turns on a default feature, and with it the server's certificate code.
#[test]
fn the_client_leaves_out_what_only_servers_need() {
    let (default, all) = (crates(&[]), crates(&["--features", "all-keys"]));
    for name in ["rcgen", "time", "mvcc", "serde_yaml"] {
        assert!(!has(&all, name), "the client depends on {name}");
    }
    for name in ["p224", "p256", "p384", "p521", "rsa"] {
        assert!(has(&all, name), "rare keys need {name}");
        assert!(!has(&default, name), "every client compiles {name}");
    }
    assert!(
        default.len() <= CRATES_MAX,
        "{} crates: {default:#?}",
        default.len()
    );
}
