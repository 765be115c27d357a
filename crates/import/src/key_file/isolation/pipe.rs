//! A pipe to the parser, which gives up when the preview is stopped.

use std::io::{Error, ErrorKind, Read, Result, Write};
use std::os::fd::{AsFd, AsRawFd};

/// Time between two looks at whether to stop.
const WAIT_MILLISECONDS: i32 = 50;

pub(super) struct Pipe<'a, T> {
    end: T,
    is_stopped: &'a dyn Fn() -> bool,
}

impl<'a, T: AsFd> Pipe<'a, T> {
    pub(super) fn new(end: T, is_stopped: &'a dyn Fn() -> bool) -> Result<Self> {
        rustix::io::ioctl_fionbio(&end, true)?;
        Ok(Pipe { end, is_stopped })
    }

    fn retry(&mut self, events: i16, mut call: impl FnMut(&mut T) -> Result<usize>) -> Result<usize> {
        while !(self.is_stopped)() {
            match call(&mut self.end) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return result,
            }
            let mut wanted = libc::pollfd {
                fd: self.end.as_fd().as_raw_fd(),
                events,
                revents: 0,
            };
            // SAFETY: the pointer refers to one `pollfd`. Whatever the result is, the next call tells more.
            unsafe { libc::poll(&raw mut wanted, 1, WAIT_MILLISECONDS) };
        }
        Err(Error::from(ErrorKind::TimedOut))
    }
}

impl<T: AsFd + Read> Read for Pipe<'_, T> {
    fn read(&mut self, bytes: &mut [u8]) -> Result<usize> {
        self.retry(libc::POLLIN, |end| end.read(bytes))
    }
}

impl<T: AsFd + Write> Write for Pipe<'_, T> {
    fn write(&mut self, bytes: &[u8]) -> Result<usize> {
        self.retry(libc::POLLOUT, |end| end.write(bytes))
    }

    fn flush(&mut self) -> Result<()> {
        Ok(())
    }
}
