//! Opens log files again after a tool such as logrotate has renamed them.

use std::io::{self, Write};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

static IS_REQUESTED: LazyLock<Arc<AtomicBool>> = LazyLock::new(Arc::default);
static REQUESTS: AtomicU64 = AtomicU64::new(0);

/// Returns the flag that a signal handler sets, so that each log file is opened again before its next line.
pub fn reopen_flag() -> Arc<AtomicBool> {
    IS_REQUESTED.clone()
}

pub(crate) struct Reopening<F> {
    output: Box<dyn Write + Send>,
    open: F,
    requests: u64,
}

impl<F> Reopening<F> {
    pub fn new(output: Box<dyn Write + Send>, open: F) -> Reopening<F> {
        Reopening {
            output,
            open,
            requests: 0,
        }
    }
}

impl<F: Fn() -> Option<Box<dyn Write + Send>>> Write for Reopening<F> {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        if IS_REQUESTED.swap(false, Ordering::Relaxed) {
            REQUESTS.fetch_add(1, Ordering::Relaxed);
        }
        let requests = REQUESTS.load(Ordering::Relaxed);
        // Until the new file can be opened, the old one gets the lines.
        if requests != self.requests
            && let Some(output) = (self.open)()
        {
            (self.output, self.requests) = (output, requests);
        }
        self.output.write(line)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }
}
