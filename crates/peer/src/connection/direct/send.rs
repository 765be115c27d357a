//! The sending side. The raft loop writes small batches to an idle socket itself, and a task writes all others.

use super::PREFIX_LEN;
use crate::connection::outbox::Outbox;
use crate::connection::peer::PeerConnection;
use crate::connection::{BATCH_TIMEOUT, beats};
use crate::{BoxIo, checksum};
use bytes::{Buf, BufMut, Bytes};
use parking_lot::Mutex;
use prost::Message;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncReadExt, AsyncWrite, ReadHalf, WriteHalf};

/// Largest batch that the raft loop writes itself: one TLS record, which holds a typical object of Kubernetes. Copying and
/// encrypting more would delay the loop longer than a wake-up.
const INLINE_BYTES_MAX: usize = 16 << 10;

/// A queue of messages with its direct stream.
#[derive(Default)]
pub(crate) struct Lane {
    pub(crate) outbox: Outbox,
    /// The socket, while there is one. Messages leave the outbox only under this lock, so they stay in order.
    writer: Mutex<Option<Writer>>,
    /// Whether there is a socket. The raft loop must not wait for the lock.
    is_open: AtomicBool,
}

struct Writer {
    socket: WriteHalf<BoxIo>,
    /// The rest of the current frame; empty while it is flushed, and `None` after that.
    unsent: Option<Bytes>,
    /// Error of a write by the raft loop.
    error: Option<io::Error>,
    task: Waker,
}

impl Lane {
    pub(crate) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }

    /// Writes messages to the socket, or else queues them. Never blocks.
    pub(crate) fn send(&self, peer: &PeerConnection, messages: Vec<Bytes>) {
        if messages.iter().map(Bytes::len).sum::<usize>() <= INLINE_BYTES_MAX
            && let Some(mut writer) = self.writer.try_lock()
            && let Some(writer) = writer.as_mut().filter(|writer| writer.unsent.is_none())
            && self.outbox.is_empty()
        {
            writer.begin(peer, messages);
            let task = writer.task.clone();
            match writer.poll_finish(&mut Context::from_waker(&task)) {
                Poll::Ready(Ok(())) => return,
                Poll::Ready(Err(error)) => writer.error = Some(error),
                Poll::Pending => {}
            }
            // Wakes the task, which finishes the frame.
            return self.outbox.push(Vec::new());
        }
        self.outbox.push(messages);
    }
}

impl Writer {
    fn begin(&mut self, peer: &PeerConnection, messages: Vec<Bytes>) {
        peer.count_sent(&messages);
        let batch = checksum::batch(messages);
        let len = batch.encoded_len();
        let mut frame = Vec::with_capacity(PREFIX_LEN + len);
        frame.put_u32(u32::try_from(len).unwrap_or(u32::MAX));
        batch.encode_raw(&mut frame);
        self.unsent = Some(frame.into());
    }

    fn poll_finish(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if let Some(error) = self.error.take() {
            return Poll::Ready(Err(error));
        }
        if let Some(unsent) = &mut self.unsent {
            while !unsent.is_empty() {
                match ready!(Pin::new(&mut self.socket).poll_write(context, unsent))? {
                    0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                    written => unsent.advance(written),
                }
            }
            ready!(Pin::new(&mut self.socket).poll_flush(context))?;
            self.unsent = None;
        }
        Poll::Ready(Ok(()))
    }
}

/// Sends the messages of a lane until the connection fails.
pub(crate) async fn run(peer: &PeerConnection, lane: &Lane, socket: BoxIo) -> io::Error {
    struct CloseOnDrop<'a>(&'a Lane);
    impl Drop for CloseOnDrop<'_> {
        fn drop(&mut self) {
            self.0.is_open.store(false, Ordering::Relaxed);
            *self.0.writer.lock() = None;
        }
    }

    let (reader, socket) = tokio::io::split(socket);
    let task = poll_fn(|context| Poll::Ready(context.waker().clone())).await;
    *lane.writer.lock() = Some(Writer {
        socket,
        unsent: None,
        error: None,
        task,
    });
    lane.is_open.store(true, Ordering::Relaxed);
    let _close = CloseOnDrop(lane);
    let Err(error) = tokio::try_join!(write_queued(peer, lane), watch_receiver(reader));
    error
}

async fn write_queued(peer: &PeerConnection, lane: &Lane) -> io::Result<Infallible> {
    let mut interval = beats();
    loop {
        let mut is_due = tokio::select! {
            () = lane.outbox.filled() => false,
            _ = interval.tick() => true,
        };
        poll_fn(|context| {
            let mut writer = lane.writer.lock();
            let writer = writer.as_mut().ok_or(io::ErrorKind::NotConnected)?;
            loop {
                ready!(writer.poll_finish(context))?;
                let messages = lane.outbox.take();
                if !std::mem::take(&mut is_due) && messages.is_empty() {
                    return Poll::Ready(io::Result::Ok(()));
                }
                writer.begin(peer, messages);
            }
        })
        .await?;
    }
}

/// Fails when the receiver is silent. Writes alone would succeed for minutes after a firewall has dropped the connection.
async fn watch_receiver(mut reader: ReadHalf<BoxIo>) -> io::Result<Infallible> {
    loop {
        tokio::time::timeout(BATCH_TIMEOUT, reader.read_u8()).await??;
    }
}
