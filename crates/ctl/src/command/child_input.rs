//! The standard input of a command that `lock` or `watch` runs.
//!
//! As with etcdctl, it gets none, so that it does not use up the input of a loop around it. Scripts for early releases rely
//! on the opposite.

use rustix::fs::FileType;
use std::os::fd::AsFd;
use std::process::Stdio;
use std::time::Duration;
use tokio::io::Interest;
use tokio::net::unix::pipe::Receiver;

pub(crate) fn stdio(passes: bool) -> Stdio {
    if passes { Stdio::inherit() } else { Stdio::null() }
}

/// Warns if a file or a pipe may have been meant for the command.
pub(crate) async fn warn_of_loss() {
    let Ok(input) = rustix::fs::fstat(std::io::stdin()) else {
        return;
    };
    let may_have_data = match FileType::from_raw_mode(input.st_mode) {
        FileType::RegularFile => input.st_size > 0,
        FileType::Fifo => !is_pipe_closed().await || rustix::io::ioctl_fionread(std::io::stdin()) != Ok(0),
        _ => false,
    };
    if may_have_data {
        print_error!(
            "Warning: the command gets no standard input. Pass it on with --stdin, or add </dev/null."
        );
    }
}

async fn is_pipe_closed() -> bool {
    // Stays blocking, because a loop around this program shares it.
    let Ok(pipe) = std::io::stdin()
        .as_fd()
        .try_clone_to_owned()
        .and_then(Receiver::from_owned_fd_unchecked)
    else {
        return false;
    };
    let ready = tokio::time::timeout(Duration::from_millis(10), pipe.ready(Interest::READABLE)).await;
    matches!(ready, Ok(Ok(ready)) if ready.is_read_closed())
}
