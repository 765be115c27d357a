//! Progress bars on standard error, for long commands.

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};
use std::sync::LazyLock;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::time::Instant;

/// Work that ends within this time shows no bar. Programs that run a tool in a terminal of their own, such as `expect`,
/// then find the output of quick commands without the remains of a bar.
const DELAY: Duration = Duration::from_secs(1);
const REDRAWS_PER_SECOND: u8 = 5;

const TIME: &str = "{msg} {elapsed}";
const COUNT: &str = "{msg}: {pos} keys";
/// A layout for [`Bar::set`].
pub const BYTES: &str = "{msg} {decimal_total_bytes} {wide_bar} {percent:>3}% {elapsed}";
pub(crate) const KEYS: &str = "{msg} {wide_bar} {pos} of {len} keys";
pub(crate) const SECONDS: &str = "{wide_bar} {pos:>2}/{len} s, {msg}";

/// The bars that are past their delay.
static SHOWN: LazyLock<MultiProgress> =
    LazyLock::new(|| MultiProgress::with_draw_target(ProgressDrawTarget::stderr_with_hz(REDRAWS_PER_SECOND)));

/// Returns whether standard error can show bars. Scripts and log files get none.
pub fn is_visible() -> bool {
    !SHOWN.is_hidden()
}

/// Lets `print` write whole lines to standard error. A bar returns below them. `print` must not use bars itself.
pub fn above(print: impl FnOnce()) {
    SHOWN.suspend(print);
}

/// Shows a step until it is dropped: with its time, and with a bar once its size is known.
pub struct Bar {
    bar: ProgressBar,
    stop: mpsc::Sender<()>,
    /// Waits for the delay, which indicatif lacks.
    timer: Option<JoinHandle<()>>,
}

impl Bar {
    /// Begins a step.
    pub fn new(label: impl Into<String>) -> Bar {
        let bar = hidden(label.into(), TIME);
        let (stop, stopped) = mpsc::channel();
        let shared = bar.clone();
        let show = move || {
            if stopped.recv_timeout(DELAY) == Err(RecvTimeoutError::Timeout) {
                let interval = Duration::from_secs(1) / u32::from(REDRAWS_PER_SECOND);
                SHOWN.add(shared).enable_steady_tick(interval);
            }
        };
        // Progress is not worth an error.
        let timer = is_visible()
            .then(|| std::thread::Builder::new().spawn(show).ok())
            .flatten();
        Bar { bar, stop, timer }
    }

    /// Says how much is done. A `total` of 0 is unknown.
    pub fn set(&self, layout: &str, done: u64, total: u64) {
        if self.timer.is_none() || total == 0 {
            return;
        }
        if self.bar.length() != Some(total) {
            self.bar.set_length(total);
            self.bar.set_style(style(layout));
        }
        self.bar.set_position(done);
    }

    pub(crate) fn set_label(&self, label: String) {
        self.bar.set_message(label);
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        _ = self.stop.send(());
        _ = self.timer.take().map(JoinHandle::join);
        self.bar.finish_and_clear();
    }
}

/// Waits for `work`, and shows its time meanwhile.
pub(crate) async fn during<T>(work: impl Future<Output = T>, label: impl Into<String>) -> T {
    let _bar = Bar::new(label);
    work.await
}

/// Shows how many keys a blocking loop has handled. Unlike a [`Bar`], it only draws when it counts, so it does not
/// disturb a person who types the input.
pub(crate) struct Counter {
    bar: ProgressBar,
    /// The end of the delay. `None` after it, and without a terminal.
    due: Option<Instant>,
}

impl Counter {
    pub(crate) fn new(label: &'static str, total: Option<usize>) -> Counter {
        let bar = hidden(label.to_owned(), total.map_or(COUNT, |_| KEYS));
        bar.set_length(total.unwrap_or(0) as u64);
        let due = is_visible().then(|| Instant::now() + DELAY);
        Counter { bar, due }
    }

    /// Counts one key.
    pub(crate) fn add(&mut self) {
        if self.due.take_if(|due| *due <= Instant::now()).is_some() {
            SHOWN.add(self.bar.clone());
        }
        self.bar.inc(1);
    }

    /// Clears the line for other output, until the next key.
    pub(crate) fn hide(&mut self) {
        if !self.bar.is_hidden() {
            _ = SHOWN.clear();
        }
    }
}

fn hidden(label: String, layout: &str) -> ProgressBar {
    ProgressBar::hidden()
        .with_style(style(layout))
        .with_message(label)
}

fn style(layout: &str) -> ProgressStyle {
    ProgressStyle::with_template(layout)
        .expect("the layouts are valid")
        .progress_chars("█·")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a mistake in a layout ends a command, but only on a terminal.
    #[test]
    fn the_layouts_are_valid() {
        for layout in [TIME, COUNT, BYTES, KEYS, SECONDS] {
            assert!(ProgressStyle::with_template(layout).is_ok(), "{layout}");
        }
    }
}
