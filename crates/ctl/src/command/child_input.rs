//! The standard input of a command that `lock` or `watch` runs.
//!
//! As with etcdctl, it gets none, so that it does not use up the input of a loop around it. Scripts for early releases rely
//! on the opposite.

use rustix::fs::FileType;
use std::process::Stdio;

pub fn stdio(passes: bool) -> Stdio {
    if passes { Stdio::inherit() } else { Stdio::null() }
}

/// Warns if a file or a pipe may have been meant for the command.
pub fn warn_of_loss() {
    let Ok(input) = rustix::fs::fstat(std::io::stdin()) else {
        return;
    };
    let may_have_data = match FileType::from_raw_mode(input.st_mode) {
        FileType::RegularFile => input.st_size > 0,
        kind => kind == FileType::Fifo,
    };
    if may_have_data {
        print_error!(
            "Warning: the command gets no standard input. Pass it on with --stdin, or add </dev/null."
        );
    }
}
