//! Charges a WebSocket message while it arrives. The WebSocket library buffers it and returns it only as a whole.

use super::request::{self, Deadline};
use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES};
use parking_lot::Mutex;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::Status;

/// Length of the header of a control frame from a client.
const CONTROL_HEADER: usize = 6;

/// The message that is being received. Shared by the reader of the messages and the stream below the library.
pub(super) struct PartialMessage {
    memory: Arc<ConnectionMemory>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    bytes: usize,
    charge: Option<Charge>,
    deadline: Deadline,
}

impl PartialMessage {
    pub(crate) fn new(memory: Arc<ConnectionMemory>) -> Arc<PartialMessage> {
        Arc::new(PartialMessage {
            memory,
            state: Mutex::default(),
        })
    }

    /// Must be called when a data message has been received and handled.
    pub(crate) fn end(&self) {
        *self.state.lock() = State::default();
    }

    /// Must be called for a ping, a pong or a close message. They can arrive within a data message.
    pub(crate) fn skip_control_frame(&self, payload: usize) {
        let mut state = self.state.lock();
        state.bytes = state.bytes.saturating_sub(CONTROL_HEADER + payload);
        if state.bytes == 0 {
            *state = State::default();
        }
    }

    fn received(&self, bytes: usize) -> Result<(), Status> {
        let mut state = self.state.lock();
        state.bytes += bytes;
        match &state.charge {
            _ if state.bytes < SMALL_BYTES => state.charge = None,
            Some(charge) => charge.resize(state.bytes)?,
            None => state.charge = Some(self.memory.charge(state.bytes)?),
        }
        Ok(())
    }
}

/// A stream that charges what is read from it. Fails with a [`Status`] if there is no memory for a message, or if the
/// message is not complete in time.
pub(super) struct ChargedStream<S> {
    inner: S,
    message: Arc<PartialMessage>,
}

impl<S> ChargedStream<S> {
    pub(crate) fn new(inner: S, message: Arc<PartialMessage>) -> ChargedStream<S> {
        ChargedStream { inner, message }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ChargedStream<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let before = buffer.filled().len();
        let polled = Pin::new(&mut this.inner).poll_read(cx, buffer);
        if polled.is_pending() {
            let state = &mut *this.message.state.lock();
            return match state.deadline.is_over(state.bytes > 0, cx) {
                true => Poll::Ready(Err(io::Error::other(request::timed_out()))),
                false => Poll::Pending,
            };
        }
        let received = buffer.filled().len() - before;
        this.message.received(received).map_err(io::Error::other)?;
        polled
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ChargedStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, data)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use admission::memory::MemoryAccount;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

    fn status(error: io::Error) -> Status {
        error.downcast().expect("a status")
    }

    fn open(limit: usize) -> (DuplexStream, ChargedStream<DuplexStream>, Arc<ConnectionMemory>) {
        let memory = MemoryAccount::new(limit).connect(None);
        let (client, server) = duplex(1 << 20);
        let stream = ChargedStream::new(server, PartialMessage::new(Arc::clone(&memory)));
        (client, stream, memory)
    }

    #[tokio::test]
    async fn a_message_is_charged_until_it_has_been_handled() {
        let (mut client, mut stream, memory) = open(1 << 20);
        let mut buffer = vec![0; 100_000];
        client.write_all(&buffer).await.unwrap();
        stream.read_exact(&mut buffer).await.unwrap();
        assert_eq!(memory.used(), 100_000);
        stream.message.end();
        assert_eq!(memory.used(), 0);
    }

    #[tokio::test]
    async fn a_message_without_memory_is_rejected() {
        let (mut client, mut stream, _memory) = open(0);
        let mut buffer = vec![0; 2 * admission::memory::FREE_BYTES];
        client.write_all(&buffer).await.unwrap();
        let error = stream.read_exact(&mut buffer).await.unwrap_err();
        assert_eq!(status(error).message(), "etcdserver: too many requests");
    }

    #[tokio::test(start_paused = true)]
    async fn only_an_incomplete_message_has_a_deadline() {
        let (mut client, mut stream, _memory) = open(1 << 20);
        let ping = [0; CONTROL_HEADER + 4];
        let mut buffer = ping;
        client.write_all(&ping).await.unwrap();
        stream.read_exact(&mut buffer).await.unwrap();
        stream.message.skip_control_frame(4);
        let idle = tokio::time::timeout(
            10 * crate::transport::body::client_body::MESSAGE_TIMEOUT,
            stream.read_u8(),
        );
        assert!(idle.await.is_err(), "an idle stream stays open");
        client.write_all(&[0]).await.unwrap();
        stream.read_u8().await.unwrap();
        let error = stream.read_u8().await.unwrap_err();
        assert_eq!(status(error).code(), tonic::Code::DeadlineExceeded);
    }
}
