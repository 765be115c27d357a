//! Progress bar on standard error, for long commands.

use crate::go;
use std::io::{IsTerminal, Write};
use std::time::Duration;
use tokio::time::Instant;

const WIDTH: usize = 40;
/// Time before the first line, and between two lines.
const INTERVAL: Duration = Duration::from_millis(200);

/// Returns whether standard error is a terminal. Scripts and log files get no bars.
pub fn is_visible() -> bool {
    std::io::stderr().is_terminal()
}

/// Replaces the current line of the terminal.
pub fn draw(line: &str) {
    // Progress is not worth an error.
    _ = write!(std::io::stderr(), "\r{line}\x1b[K");
}

/// Clears the current line of the terminal.
pub fn clear() {
    draw("");
}

/// Returns a bar that is `percent` full.
pub fn bar(percent: u64) -> String {
    let full = WIDTH * percent.min(100) as usize / 100;
    "█".repeat(full) + &"·".repeat(WIDTH - full)
}

/// Returns the line for a transfer.
pub(crate) fn transfer(bytes: u64, total: u64) -> String {
    let percent = bytes.saturating_mul(100) / total.max(1);
    format!(
        "{} {percent:>3} %  {} of {}",
        bar(percent),
        go::bytes(bytes),
        go::bytes(total)
    )
}

/// Waits for `work`. On a terminal, shows meanwhile what `line` returns for the elapsed time.
pub(crate) async fn during<T>(work: impl Future<Output = T>, line: impl Fn(Duration) -> String) -> T {
    /// Also clears the line if the work is cancelled.
    struct Shown;
    impl Drop for Shown {
        fn drop(&mut self) {
            clear();
        }
    }
    if !is_visible() {
        return work.await;
    }
    let (begin, mut shown) = (Instant::now(), None);
    let mut work = std::pin::pin!(work);
    loop {
        if let Ok(result) = tokio::time::timeout(INTERVAL, &mut work).await {
            return result;
        }
        shown.get_or_insert_with(|| Shown);
        draw(&line(begin.elapsed()));
    }
}

/// Shows on a terminal how many keys a blocking loop has handled.
pub(crate) struct Counter {
    label: &'static str,
    done: usize,
    total: Option<usize>,
    /// When to draw the next line; `None` without a terminal.
    due: Option<Instant>,
    is_shown: bool,
}

impl Counter {
    pub(crate) fn new(label: &'static str, total: Option<usize>) -> Counter {
        Counter {
            label,
            done: 0,
            total,
            due: is_visible().then(|| Instant::now() + INTERVAL),
            is_shown: false,
        }
    }

    /// Counts one key.
    pub(crate) fn add(&mut self) {
        self.done += 1;
        if self.due.is_none_or(|due| Instant::now() < due) {
            return;
        }
        self.due = Some(Instant::now() + INTERVAL);
        self.is_shown = true;
        let Counter { label, done, .. } = *self;
        draw(&match self.total {
            Some(total) => format!(
                "{label} {} {done} of {total} keys",
                bar((100 * done / total.max(1)) as u64)
            ),
            None => format!("{label}: {done} keys"),
        });
    }

    /// Clears the line for other output.
    pub(crate) fn hide(&mut self) {
        if std::mem::take(&mut self.is_shown) {
            clear();
        }
    }
}

impl Drop for Counter {
    fn drop(&mut self) {
        self.hide();
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_bar_is_as_full_as_its_percentage() {
        let counts = |percent| {
            let bar = super::bar(percent);
            (bar.matches('█').count(), bar.matches('·').count())
        };
        assert_eq!(counts(0), (0, 40));
        assert_eq!(counts(50), (20, 20));
        assert_eq!(counts(120), (40, 0));
    }
}
