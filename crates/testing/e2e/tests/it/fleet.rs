//! A small version of the fleet in `scripts/bench/fleet`.

use prerequisites::needs;
use std::process::Command;

fn go(arguments: &[&str]) -> String {
    let output = Command::new("go")
        .args(arguments)
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/programs/go"))
        .env("GOFLAGS", "-modcacherw -mod=mod")
        .output()
        .expect("Go is installed");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.success(), "{text}");
    text
}

/// Catches: after a failover, leases expire while their clients wait for logins.
#[needs("go")]
#[test]
fn a_fleet_with_passwords_loses_nothing_in_failovers() {
    let server = format!("-server={}", e2e::server_binary().display());
    let report = go(&[
        "run",
        "./fleet",
        &server,
        "-instances=500",
        "-users=3",
        "-phases=kill-leader,restart",
    ]);
    assert_eq!(report.matches(r#""registrations":0"#).count(), 3, "{report}");
}
