//! Work of a member per request, without network, disk, threads and clocks. Requests are decoded, applied, committed
//! and published to watchers as in a member, with stores in memory, and the responses are encoded.
//!
//! Callgrind counts the instructions. `instruction-counts OPERATION COUNT` prepares the same state for every count.
//! Doubling the count therefore adds the instructions of exactly that many operations. tests/it compares the results
//! with ceilings.txt.

mod coordination;
mod log;
mod member;
mod operations;

use std::process::ExitCode;

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, count] = &arguments[..] else {
        return usage();
    };
    let operation = operations::ALL.iter().find(|operation| operation.name == name);
    let (Some(operation), Ok(count)) = (operation, count.parse()) else {
        return usage();
    };
    match (operation.run)(count) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("instruction-counts: {name}: {error}");
            ExitCode::FAILURE
        }
    }
}

fn usage() -> ExitCode {
    eprintln!("usage: instruction-counts OPERATION COUNT, where OPERATION is one of:");
    for operation in operations::ALL {
        eprintln!("  {:8} {}", operation.name, operation.about);
    }
    ExitCode::from(64)
}
