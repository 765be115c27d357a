//! System calls that make the delay independent of the scheduler. rustix has no timestamps and no priorities.

use rustix::time::{ClockId, clock_gettime};
use std::io;
use std::os::fd::AsRawFd;
use std::time::Duration;

/// Limit of the age of input, in case the time of day jumps.
const AGE_MAX: Duration = Duration::from_millis(100);

/// Returns the time of the monotonic clock.
pub(super) fn now() -> Duration {
    read(ClockId::Monotonic)
}

fn read(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().unwrap_or_default()
}

/// Lets this thread preempt all ordinary ones. Does nothing without `CAP_SYS_NICE`.
pub(super) fn try_real_time_priority() {
    // SAFETY: the structure has only integers. The call only reads it.
    unsafe {
        let mut parameters: libc::sched_param = std::mem::zeroed();
        parameters.sched_priority = 1;
        libc::pthread_setschedparam(libc::pthread_self(), libc::SCHED_FIFO, &parameters);
    }
}

/// Makes the kernel record when packets arrive at a socket.
pub(super) fn enable_timestamps(socket: &impl AsRawFd) -> io::Result<()> {
    let on: libc::c_int = 1;
    let (value, length) = ((&raw const on).cast(), size_of_val(&on) as libc::socklen_t);
    // SAFETY: the pointer and the length are those of `on`.
    match unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            libc::SOL_SOCKET,
            libc::SO_TIMESTAMPNS,
            value,
            length,
        )
    } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// Reads from a socket. Returns the number of bytes, and the time of [`now`] at which the last of them arrived.
pub(super) fn receive(socket: &impl AsRawFd, buffer: &mut [u8]) -> io::Result<(usize, Duration)> {
    let mut data = libc::iovec {
        iov_base: buffer.as_mut_ptr().cast(),
        iov_len: buffer.len(),
    };
    // Has the alignment of a control message.
    let mut control = [0u64; 8];
    // SAFETY: the structure has only integers and pointers, which may be null.
    let mut message: libc::msghdr = unsafe { std::mem::zeroed() };
    message.msg_iov = &raw mut data;
    message.msg_iovlen = 1;
    message.msg_control = control.as_mut_ptr().cast();
    message.msg_controllen = size_of_val(&control) as _;
    // SAFETY: the message describes `buffer` and `control`, which outlive the call.
    let length = unsafe { libc::recvmsg(socket.as_raw_fd(), &mut message, 0) };
    let length = usize::try_from(length).map_err(|_| io::Error::last_os_error())?;
    // SAFETY: a header lies in `control`, where the kernel has written it. This type of header precedes a timespec.
    let stamp = unsafe {
        let header = libc::CMSG_FIRSTHDR(&message);
        let is_stamp = !header.is_null()
            && ((*header).cmsg_level, (*header).cmsg_type) == (libc::SOL_SOCKET, libc::SCM_TIMESTAMPNS);
        is_stamp.then(|| libc::CMSG_DATA(header).cast::<libc::timespec>().read_unaligned())
    };
    let age = stamp.map_or(Duration::ZERO, |stamp| {
        read(ClockId::Realtime).saturating_sub(Duration::new(stamp.tv_sec as u64, stamp.tv_nsec as u32))
    });
    Ok((length, now().saturating_sub(age.min(AGE_MAX))))
}
