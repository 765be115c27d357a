//! The data that the kernel holds for a TCP connection until the peer acknowledges it. Version 2 of control groups
//! charges it to the process, and by default it grows to 4 MiB for each peer that does not read.

use std::ffi::c_int;
use std::os::fd::{AsRawFd, RawFd};
use tokio::net::TcpStream;

/// Enough to keep a fast network busy until the writer runs again.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: c_int = 128 << 10;

/// The send queue of a connection. It refers to the socket even inside a TLS stream, and must not outlive it.
///
/// Some sandboxes lack the system calls. The connection works without them, and its queue then seems empty.
#[derive(Debug)]
pub struct SendQueue(RawFd);

impl SendQueue {
    /// Returns the queue of a connection.
    pub fn of(stream: &TcpStream) -> SendQueue {
        SendQueue(stream.as_raw_fd())
    }

    /// Limits the data that waits to be sent. In contrast to a smaller send buffer, this leaves the data in flight to
    /// the congestion control, so a distant peer is as fast as before.
    pub fn limit_unsent(&self) {
        #[cfg(target_os = "linux")]
        self.set_option(libc::IPPROTO_TCP, libc::TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX);
    }

    /// Returns the bytes that are unsent or unacknowledged. The number stays as it is when the connection breaks.
    pub fn bytes(&self) -> usize {
        let mut bytes: c_int = 0;
        // SAFETY: this request writes one `int`, and nothing if it fails.
        unsafe { libc::ioctl(self.0, libc::TIOCOUTQ, &raw mut bytes) };
        usize::try_from(bytes).unwrap_or(0)
    }

    /// Returns false once the connection has been reset or has timed out.
    pub fn is_connected(&self) -> bool {
        let (mut address, mut len) = (std::mem::MaybeUninit::<libc::sockaddr>::uninit(), 0);
        // SAFETY: both pointers are valid, and the kernel writes no more than `len` bytes of the address.
        unsafe { libc::getpeername(self.0, address.as_mut_ptr(), &raw mut len) == 0 }
    }

    /// Makes closing the socket reset the connection. Otherwise the kernel tries to deliver the queue for minutes.
    pub fn discard_on_close(&self) {
        let at_once = libc::linger {
            l_onoff: 1,
            l_linger: 0,
        };
        self.set_option(libc::SOL_SOCKET, libc::SO_LINGER, at_once);
    }

    fn set_option<T>(&self, level: c_int, name: c_int, value: T) {
        let len = size_of::<T>() as libc::socklen_t;
        // SAFETY: the kernel only reads `len` bytes of the value.
        unsafe { libc::setsockopt(self.0, level, name, (&raw const value).cast(), len) };
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    /// Fault: the kernel holds megabytes for a peer that does not read, and keeps them after the connection is closed.
    #[tokio::test]
    async fn a_peer_that_does_not_read_has_a_short_queue() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut peer = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let queue = SendQueue::of(&stream);
        queue.limit_unsent();
        stream.writable().await.unwrap();
        while stream.try_write(&[0; 16 << 10]).is_ok() {}
        assert!((1..512 << 10).contains(&queue.bytes()), "{}", queue.bytes());
        assert!(queue.is_connected());
        queue.discard_on_close();
        drop(stream);
        let error = peer.read_to_end(&mut Vec::new()).await.unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
        assert!(!SendQueue::of(&peer).is_connected());
    }
}
