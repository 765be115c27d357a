//! Writes to standard output for the printer and the help, and log lines to standard error.

use crate::exit::{Failure, Result};
use crate::go::{Object, json_string};
use crate::print::terminal::harmless;
use std::io::{ErrorKind, IsTerminal, Write};

/// Like `eprintln!`, but keys and names in the line cannot control a terminal.
macro_rules! print_error {
    ($($line:tt)*) => { $crate::output::write_error(format_args!($($line)*)) };
}

pub(crate) fn write_error(line: std::fmt::Arguments<'_>) {
    write_error_text(&format!("{line}\n"));
}

pub(crate) fn write_error_text(text: &str) {
    let text = match std::io::stderr().is_terminal() {
        true => harmless(text.as_bytes()),
        false => text.to_owned(),
    };
    // A terminal that has hung up must not end a program that still has a job to stop.
    _ = std::io::stderr().write_all(text.as_bytes());
}

/// Prints a line in the format of etcd's logs, which programs that call etcdctl know to ignore.
pub(crate) fn log(level: &str, message: &str, fields: &[(&str, &str)]) {
    let mut line = Object::new()
        .field("level", json_string(level))
        .string("msg", message);
    for (name, value) in fields {
        line = line.field(name, json_string(value));
    }
    print_error!("{}", line.finish());
}

/// Returns whether standard output is a terminal.
pub(crate) fn is_terminal() -> bool {
    std::io::stdout().is_terminal()
}

/// Returns the number of columns of the terminal on standard output.
pub(crate) fn columns() -> Option<usize> {
    let size = rustix::termios::tcgetwinsize(std::io::stdout()).ok()?;
    // Terminals of tests and tools have no size.
    (size.ws_col > 0).then(|| size.ws_col.into())
}

/// Writes to standard output without buffering. A terminal gets control characters as escapes.
pub(crate) fn write_out(bytes: &[u8]) -> Result {
    match is_terminal() {
        true => write_styled(harmless(bytes).as_bytes()),
        false => write_styled(bytes),
    }
}

/// Writes this program's own control sequences. The caller has escaped the text between them.
pub(crate) fn write_styled(bytes: &[u8]) -> Result {
    let mut out = std::io::stdout().lock();
    let written = out.write_all(bytes).and_then(|()| out.flush());
    written.map_err(write_failure)
}

pub(crate) fn write_failure(error: std::io::Error) -> Failure {
    match error.kind() {
        // The reader has closed the pipe. Shells report this code for a program that SIGPIPE ended.
        ErrorKind::BrokenPipe => Failure::silent(141),
        _ => Failure::io(error),
    }
}
