//! Verifies the worlds with the given names, or all large ones, and prints their state counts.

use raft_model::worlds::{LARGE, SMALL};
use std::time::Instant;

#[expect(clippy::disallowed_methods, reason = "reports the duration of each search")]
fn main() {
    let named = |name: String| {
        let world = SMALL.iter().chain(LARGE).find(|world| world.name == name);
        *world.unwrap_or_else(|| fail(&format!("there is no world {name}")))
    };
    let worlds: Vec<_> = std::env::args().skip(1).map(named).collect();
    for world in if worlds.is_empty() { LARGE } else { &worlds } {
        let start = Instant::now();
        let states = world.verify().unwrap_or_else(|error| fail(&error));
        println!("{}: {states} states in {:.1?}", world.name, start.elapsed());
    }
}

fn fail(message: &str) -> ! {
    eprintln!("{message}");
    std::process::exit(1)
}
