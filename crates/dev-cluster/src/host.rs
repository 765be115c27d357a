//! The interface through which the server runs a member.

use std::path::Path;

/// Runs a member in this process.
pub trait Host {
    /// Runs a member with these flags of `quorate`. Returns once it was removed from its cluster, or has failed.
    /// Its log goes to the file `log`, and to standard error as well if `verbose`.
    fn run_member(&self, flags: Vec<String>, log: &Path, verbose: bool) -> Result<(), String>;
}
