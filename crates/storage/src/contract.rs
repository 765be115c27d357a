//! Contract tests that every storage engine must pass.

mod cases;
mod corruption;
mod damage;
mod engine;
mod killed;
mod model;

pub use corruption::corrupted_files;
pub use damage::damage_is_reported;
pub use engine::Engine;
pub use killed::killed_while_writing;

use std::path::Path;

/// Runs all contract tests, each in its own directory under the existing directory `scratch`.
///
/// # Panics
/// Panics if the engine violates the contract. Prints the name of the test, and the seed of a random one. The
/// environment variable `QUORATE_SEED` replaces the built-in seeds.
pub fn suite(engine: &dyn Engine, scratch: &Path) {
    for (name, test) in cases::ALL {
        println!("test: {name}");
        let scratch = scratch.join(name);
        std::fs::create_dir(&scratch).expect("a scratch directory");
        test(engine, &scratch);
    }
    for seed in seeds() {
        println!("random operations with seed {seed}");
        let scratch = scratch.join(format!("random-{seed}"));
        std::fs::create_dir(&scratch).expect("a scratch directory");
        model::random_operations(engine, &scratch, seed);
    }
}

fn seeds() -> Vec<u64> {
    match std::env::var("QUORATE_SEED") {
        Ok(seed) => vec![seed.parse().expect("QUORATE_SEED is a number")],
        Err(_) => support::seeds(1..5).collect(),
    }
}
