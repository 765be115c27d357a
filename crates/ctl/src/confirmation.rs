//! Asks before a step that destroys something.

use crate::exit::report::{Failure, Result};
use std::io::{self, IsTerminal};

/// Returns whether the next line of standard input agrees.
pub fn confirm(question: &str) -> Result<bool> {
    eprint!("{question} [y/N] ");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(Failure::io)?;
    if !io::stdin().is_terminal() || answer.is_empty() {
        eprintln!();
    }
    Ok(matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"))
}
