//! Progress bars for long operations on files.

use ctl::progress;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// Work that ends within this time shows no bar. Programs that run the tool in a terminal of their own, such as `expect`,
/// then find the output of quick commands without the remains of a bar.
const DELAY: Duration = Duration::from_secs(1);
const REDRAW_INTERVAL: Duration = Duration::from_millis(200);

/// Whether the current line of the terminal has a bar. Changes only while standard error is locked.
static IS_DRAWN: AtomicBool = AtomicBool::new(false);

/// Shows a step on standard error until the result is dropped: with a bar once it is called, and else with its time.
/// Does nothing if that is not a terminal.
pub fn bar(label: &'static str) -> backup::Progress {
    if !progress::is_visible() {
        return Box::new(|_, _| {});
    }
    let bytes = Arc::new([AtomicU64::new(0), AtomicU64::new(0)]);
    let (stop, stopped) = mpsc::channel();
    let shared = bytes.clone();
    let redraw = move || {
        #[expect(clippy::disallowed_methods, reason = "only a person sees this")]
        let started = Instant::now();
        let mut pause = DELAY;
        while stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
            let [done, all] = shared.each_ref().map(|number| number.load(Ordering::Relaxed));
            let _terminal = std::io::stderr().lock();
            progress::draw(&line(label, done, all, started.elapsed()));
            IS_DRAWN.store(true, Ordering::Relaxed);
            pause = REDRAW_INTERVAL;
        }
    };
    let bar = Bar {
        bytes,
        stop,
        // Progress is not worth an error.
        thread: std::thread::Builder::new().spawn(redraw).ok(),
    };
    Box::new(move |done, all| bar.set(done, all))
}

/// Lets `print` write whole lines to standard error. A bar returns below them.
pub fn above(print: impl FnOnce()) {
    let _terminal = std::io::stderr().lock();
    if IS_DRAWN.swap(false, Ordering::Relaxed) {
        progress::clear();
    }
    print();
}

fn line(label: &str, done: u64, all: u64, elapsed: Duration) -> String {
    let seconds = elapsed.as_secs();
    let Some(percent) = (done.min(all) * 100).checked_div(all) else {
        return format!("{label} {seconds}s");
    };
    let (bar, size) = (progress::bar(percent), ctl::go::bytes(all));
    format!("{label} {size} {bar} {percent:>3}% {seconds}s")
}

struct Bar {
    /// Done and total.
    bytes: Arc<[AtomicU64; 2]>,
    stop: mpsc::Sender<()>,
    thread: Option<JoinHandle<()>>,
}

impl Bar {
    fn set(&self, done: u64, all: u64) {
        self.bytes[0].store(done, Ordering::Relaxed);
        self.bytes[1].store(all, Ordering::Relaxed);
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        let _ = self.stop.send(());
        let _ = self.thread.take().map(JoinHandle::join);
        above(|| {});
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_of_unknown_size_shows_its_time() {
        let elapsed = Duration::from_secs(12);
        assert_eq!(line("measuring", 0, 0, elapsed), "measuring 12s");
        let half = line("writing", 1000, 2000, elapsed);
        assert!(
            half.starts_with("writing 2.0 kB █") && half.ends_with("·  50% 12s"),
            "{half}"
        );
    }
}
