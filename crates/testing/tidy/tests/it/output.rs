//! The commands of `quoratectl` and `quorateutl` print through the printer.

/// The ways to standard output that clippy's `print_stdout` does not cover.
const WAYS: [&str; 4] = ["stdout()", "write_out(", "write_styled(", "/dev/stdout"];

const ALLOWED: &[&str] = &[
    "crates/ctl/src/output.rs",
    "crates/ctl/src/print/mod.rs",
    // Help and completion, which no command runs for.
    "crates/ctl/src/grammar.rs",
    "crates/ctl/src/manual.rs",
    // An installer must learn whether its reader has got it. These commands have only the simple format.
    "crates/ctl/src/lib.rs",
    "crates/utl/src/setup/",
];

/// Fault: a command prints sentences although a script has asked for JSON.
#[test]
fn only_the_printer_writes_to_standard_output() {
    let mut wrong = Vec::new();
    for (file, text) in crate::structure::sources() {
        let is_in = |paths: &[&str]| paths.iter().any(|path| file.starts_with(path));
        if is_in(&["crates/ctl/", "crates/utl/"]) && !is_in(ALLOWED) {
            let found = WAYS.iter().filter(|way| text.contains(**way));
            wrong.extend(found.map(|way| format!("{file} has {way}")));
        }
    }
    assert!(wrong.is_empty(), "use the Printer:\n{}", wrong.join("\n"));
}
