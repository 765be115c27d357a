//! Progress bars for long operations on files.

pub(crate) use ctl::progress::above;
use ctl::progress::{BYTES, Bar};

/// Shows a step on standard error until the result is dropped: with a bar once it is called, and else with its time.
/// Does nothing if that is not a terminal.
pub(crate) fn bar(label: &'static str) -> snapshot::Progress {
    let bar = Bar::new(label);
    Box::new(move |done, all| bar.set(BYTES, done, all))
}
