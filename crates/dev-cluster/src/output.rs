//! Output for the user. `println` and `eprintln` panic if the reader has closed the pipe, which would prevent an
//! orderly shutdown of the cluster.

/// Prints a line to standard output.
macro_rules! print_line {
    ($($argument:tt)*) => {{
        use std::io::Write as _;
        _ = writeln!(std::io::stdout(), $($argument)*);
    }};
}

/// Prints a line to standard error.
macro_rules! print_error {
    ($($argument:tt)*) => {{
        use std::io::Write as _;
        _ = writeln!(std::io::stderr(), $($argument)*);
    }};
}

pub(crate) use {print_error, print_line};
