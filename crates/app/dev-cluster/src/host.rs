//! The interface through which the server runs the members.

use std::path::Path;
use tokio::sync::oneshot;

/// Runs members in this process.
pub trait Host: Sync {
    /// Prepares this process. Its log goes to the file `log`, and to standard error as well if `verbose`. Called once.
    fn prepare(&self, log: &Path, verbose: bool) -> Result<(), String>;

    /// Runs a member with these flags of `quorate`. Returns after `stop` resolves, or once the member has ended for
    /// another reason, which the error contains.
    fn run_member(&self, flags: Vec<String>, stop: oneshot::Receiver<()>) -> Result<(), String>;
}
