//! The complete `quorate`, with one more storage engine.

use quorate::storage::{Engines, NameError};
use std::process::ExitCode;

fn main() -> Result<ExitCode, NameError> {
    let engines = Engines::built_in().with("example", storage_example::open)?;
    Ok(quorate::programs::quorate(engines))
}
