//! `e2e` tests this program in depth. `cargo test` builds it for them only if its own crate has a test in `tests/`.

use std::process::Command;

#[test]
fn the_program_starts() {
    let output = Command::new(env!("CARGO_BIN_EXE_quorate-bench"))
        .arg("--help")
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.contains("Usage: quorate-bench"),
        "{output:?}"
    );
}
