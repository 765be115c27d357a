//! Runs the scripts in tests/scripts. Each consists of the input, a line `---`, and the expected output.
//! `UPDATE_GOLDENFILES=1` records the output again; review it before committing.

use crate::{machine, parse, show};
use model::{LogIndex, Term};
use std::fmt::Write;
use std::sync::Arc;
use storage::memory::MemoryBackend;

#[test]
fn scripts_produce_the_recorded_output() {
    test_support::golden::check_scripts(
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/scripts"),
        |recorded| {
            let input = recorded.split("\n---\n").next().unwrap().trim_end();
            format!("{input}\n---\n{}", run(input))
        },
    );
}

/// Applies every line as a batch of its own. The line `restart` flushes the store, simulates a crash, and reopens it.
fn run(input: &str) -> String {
    let mut backend = Arc::new(MemoryBackend::new());
    let mut machine = machine::open(backend.clone());
    let mut output = String::new();
    for line in input.lines() {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        if line == "restart" {
            storage::Backend::flush(backend.as_ref()).unwrap();
            backend = Arc::new(backend.crash());
            machine = machine::open(backend.clone());
            writeln!(output, "restart").unwrap();
            continue;
        }
        let index = LogIndex(machine.applied().index.0 + 1);
        let mut command = parse::command(index.0, line);
        if !command.username.is_empty() {
            command.auth_revision = machine.applied_state().auth().revision();
        }
        let applied = machine
            .apply(index, Term(1), &command, state_machine::Client::Waits(None))
            .unwrap();
        machine.commit().unwrap();
        writeln!(output, "{line} → {}", show::result(&applied.result)).unwrap();
    }
    output
}
