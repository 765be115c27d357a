//! Progress bar of a run.

use std::io::{IsTerminal, Write};

/// Progress bar on standard error. Draws nothing if that is not a terminal.
pub(crate) struct Progress {
    shown: bool,
    terminal: bool,
}

impl Progress {
    /// Creates a progress bar without drawing it.
    pub(crate) fn new() -> Progress {
        Progress {
            shown: false,
            terminal: std::io::stderr().is_terminal(),
        }
    }

    /// Draws the bar for phase `name`, of which `share` (0 to 1) is done.
    pub(crate) fn show(&mut self, name: &str, share: f64, operations: u64) {
        if self.terminal {
            let filled = (share.clamp(0.0, 1.0) * 30.0) as usize;
            let _ = write!(
                std::io::stderr(),
                "\r\x1b[K{name:>16} [{:<30}] {operations} operations",
                "#".repeat(filled)
            );
            self.shown = true;
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        if self.shown {
            let _ = write!(std::io::stderr(), "\r\x1b[K");
        }
    }
}
