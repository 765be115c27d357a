//! `e2e` tests this program in depth. `cargo test` builds it for them only if its own crate has a test in `tests/`.

use std::process::Command;

#[test]
fn the_program_starts() {
    let output = Command::new(env!("CARGO_BIN_EXE_quorateutl"))
        .arg("version")
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.contains("quorateutl version: "),
        "{output:?}"
    );
}

/// Fault: a renamed command loses its released name, or makes a released abbreviation ambiguous.
#[test]
fn released_command_names_keep_working() {
    let help = |command: &str| {
        let output = Command::new(env!("CARGO_BIN_EXE_quorateutl"))
            .args([command, "--help"])
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    for (released, name) in [("sp", "split-brain"), ("s", "snapshot")] {
        assert!(
            help(released).contains(&format!("quorateutl {name}")),
            "{released}"
        );
    }
}
