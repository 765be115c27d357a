//! Charges a TLS handshake, whose messages the library buffers up to 64 KiB each.

use crate::socket::Socket;
use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES};
use parking_lot::Mutex;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, ReadBuf};

/// A longer handshake stays charged, because a connection keeps the certificates of its client. This includes the first
/// requests if they have arrived with the handshake.
const KEPT_BYTES_FREE: usize = 16 << 10;

/// The bytes that a client has sent during its handshake.
pub(crate) struct HandshakeMemory {
    connection: Arc<ConnectionMemory>,
    received: Mutex<(usize, Option<Charge>)>,
}

/// A socket that charges what is read from it during the handshake.
pub struct MeteredSocket {
    pub(crate) socket: Socket,
    /// `None` after the handshake.
    memory: Option<Weak<HandshakeMemory>>,
}

impl HandshakeMemory {
    pub(crate) fn new(connection: &Arc<ConnectionMemory>) -> Arc<HandshakeMemory> {
        Arc::new(HandshakeMemory {
            connection: Arc::clone(connection),
            received: Mutex::default(),
        })
    }

    pub(crate) fn meter(self: &Arc<Self>, socket: Socket) -> Socket {
        let memory = Some(Arc::downgrade(self));
        Socket::Metered(Box::new(MeteredSocket { socket, memory }))
    }

    /// Ends the handshake, and returns the charge for what the connection keeps of it.
    pub(crate) fn finish(self: Arc<Self>) -> Option<Charge> {
        let (bytes, charge) = std::mem::take(&mut *self.received.lock());
        charge.filter(|_| bytes > KEPT_BYTES_FREE)
    }

    fn add(&self, len: usize) -> Result<(), tonic::Status> {
        let (bytes, charge) = &mut *self.received.lock();
        *bytes += len;
        // The buffer doubles, and certificates are copied out of it.
        match charge {
            _ if *bytes < SMALL_BYTES => {}
            Some(charge) => charge.resize(2 * *bytes)?,
            None => *charge = Some(self.connection.charge(2 * *bytes)?),
        }
        Ok(())
    }
}

impl AsyncRead for MeteredSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let Some(memory) = this.memory.as_ref().and_then(Weak::upgrade) else {
            this.memory = None;
            return Pin::new(&mut this.socket).poll_read(cx, buf);
        };
        let before = buf.filled().len();
        ready!(Pin::new(&mut this.socket).poll_read(cx, buf))?;
        let charged = memory.add(buf.filled().len() - before);
        Poll::Ready(charged.map_err(|_| io::Error::other("no memory for the TLS handshake")))
    }
}

/// Fault: slow handshakes hold memory that nobody counts, or all later requests count as the handshake.
#[cfg(test)]
#[tokio::test]
async fn only_the_handshake_is_charged() {
    use tokio::io::AsyncReadExt;
    let connection = admission::memory::MemoryAccount::new(1 << 20).connect(None);
    for (len, kept) in [(KEPT_BYTES_FREE, 0), (60_000, 120_000)] {
        let handshake = HandshakeMemory::new(&connection);
        let endless = tokio::io::join(tokio::io::repeat(0), tokio::io::sink());
        let mut socket = handshake.meter(Socket::Secured(Box::new(endless)));
        socket.read_exact(&mut vec![0; len]).await.unwrap();
        assert_eq!(connection.used(), 2 * len);
        let _charge = handshake.finish();
        socket.read_exact(&mut vec![0; len]).await.unwrap();
        assert_eq!(connection.used(), kept);
    }
}
