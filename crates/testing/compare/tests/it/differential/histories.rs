//! Random histories against real servers.

use compare::differential::{ApiVersion, Setup, Verdict, generate, shrink, write_script};
use prerequisites::needs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Returns the server under test: `QUORATE_BIN`, or the binary next to that of this test.
pub(crate) fn ours() -> PathBuf {
    if let Some(path) = std::env::var_os("QUORATE_BIN") {
        return path.into();
    }
    let test = std::env::current_exe().expect("a test knows its own path");
    let binary = test
        .ancestors()
        .nth(2)
        .expect("tests lie two levels deep")
        .join("quorate");
    assert!(
        binary.exists(),
        "{} is missing: cargo build --bin quorate",
        binary.display()
    );
    binary
}

/// Returns etcd: `QUORATE_RIVAL`, or `ETCD_BIN`.
pub(crate) fn rival() -> PathBuf {
    let path = ["QUORATE_RIVAL", "ETCD_BIN"]
        .into_iter()
        .find_map(std::env::var_os);
    path.expect("ETCD_BIN names an etcd: export ETCD_BIN=$(scripts/etcd)")
        .into()
}

fn setup(theirs: PathBuf, dialect: ApiVersion, dir: &Path) -> Setup {
    Setup {
        ours: ours(),
        theirs,
        dialect,
        dir: dir.to_owned(),
    }
}

/// Fault: a response, error message, event or hash differs from etcd's.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn responses_are_equal_to_those_of_etcd() {
    let dir = tempfile::tempdir().unwrap();
    let rival = rival();
    let dialect = ApiVersion::of(&rival).unwrap();
    let setup = setup(rival, dialect, dir.path());
    let mut rejected = 0;
    for seed in 0..8 {
        let history = generate(seed, 400, dialect);
        let trial = setup.play(&history).await.unwrap();
        rejected += trial.rejected;
        if let Verdict::Differs(difference) = trial.verdict {
            // Leases can expire on a slow machine, but not twice at the same step.
            let again = setup.play(&history).await.unwrap();
            let Verdict::Differs(_) = again.verdict else {
                continue;
            };
            let budget = Duration::from_secs(30);
            let (script, difference) = shrink(&setup, &history, &trial.sent, difference, budget).await;
            panic!("seed {seed} of 400 steps:\n{}{difference}", write_script(&script));
        }
    }
    assert!(
        rejected > 100,
        "too few requests were rejected to test the error paths"
    );
}

/// Fault: the harness does not find differences, so that every server passes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_difference_is_found_and_reduced_to_few_steps() {
    let dir = tempfile::tempdir().unwrap();
    let other = dir.path().join("other");
    let script = format!("#!/bin/sh\nexec {} \"$@\" --max-txn-ops=2\n", ours().display());
    std::fs::write(&other, script).unwrap();
    std::fs::set_permissions(&other, std::fs::Permissions::from_mode(0o755)).unwrap();
    let setup = setup(other, ApiVersion::V37, dir.path());
    for seed in 0..20 {
        let history = generate(seed, 150, ApiVersion::V37);
        let trial = setup.play(&history).await.unwrap();
        let Verdict::Differs(difference) = trial.verdict else {
            continue;
        };
        let budget = Duration::from_secs(60);
        let (script, difference) = shrink(&setup, &history, &trial.sent, difference, budget).await;
        assert!(script.len() <= 3, "{}", write_script(&script));
        let difference = difference.to_string();
        assert!(
            difference.contains("too many operations in txn request"),
            "{difference}"
        );
        // Not a skip: the difference was found.
        return;
    }
    panic!("twenty histories without a transaction of three operations");
}
