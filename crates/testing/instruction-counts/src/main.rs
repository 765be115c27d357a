//! Work of a member per request, without network, disk, threads and clocks. Requests are decoded, applied, committed
//! and published to watchers as in a member, with stores in memory, and the responses are encoded.
//!
//! Callgrind counts the instructions. `instruction-counts OPERATION COUNT` prepares the same state for every count.
//! Doubling the count therefore adds the instructions of exactly that many operations. tests/it compares the results
//! with ceilings.txt.
//!
//! Run it without arguments for a list of the operations. Each ceiling is about 10% above its count. The test also fails
//! if a count is far below its ceiling, because the improvement could otherwise be lost without anyone noticing.
//! `QUORATE_RECORD_COSTS=1 cargo test -p instruction-counts` records new ceilings.
//!
//! The count covers decoding, validation, the log entry, the state machine, MVCC, the watch hub and encoding, in the test
//! profile. It doesn't cover RocksDB, HTTP/2, Raft, threads, the kernel or cache misses.

mod coordination;
mod log;
mod member;
mod operations;
mod tenants;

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
