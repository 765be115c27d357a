//! Limits on the size, time and memory of the request messages of a call.

use super::client_body::MESSAGE_TIMEOUT;
use super::grpc_frames::{FrameStats, GrpcFrameParser};
use super::refusal::malformed;
use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES, UNREAD_BYTES};
use api::methods::Kind;
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::time::Sleep;
use tonic::Status;

/// The request messages of a call. Charges them, and rejects messages that are too large or too slow.
pub(crate) struct LimitedBody<B> {
    source: B,
    kind: Kind,
    bytes_max: usize,
    frames: GrpcFrameParser,
    memory: Arc<ConnectionMemory>,
    /// Charge for a message that does not arrive in one piece.
    charge: Option<Charge>,
    /// Received bytes that are not handled yet.
    received: usize,
    /// Whether the handler has taken data and not asked for more: the client may send on meanwhile.
    is_unread: bool,
    /// Set while a message has been received in part.
    deadline: Option<Pin<Box<Sleep>>>,
}

impl<B: Body<Data = Bytes, Error = Status> + Unpin> LimitedBody<B> {
    /// Wraps the body of a call whose messages can have `bytes_max` bytes each.
    pub fn new(source: B, kind: Kind, bytes_max: usize, memory: Arc<ConnectionMemory>) -> LimitedBody<B> {
        LimitedBody {
            source,
            kind,
            bytes_max,
            frames: GrpcFrameParser::default(),
            memory,
            charge: None,
            received: 0,
            is_unread: false,
            deadline: None,
        }
    }

    /// Returns the charge for the request, to be held until it has been handled.
    pub fn take_charge(&mut self) -> Option<Charge> {
        self.charge.take()
    }

    /// Returns the account of the connection that the request came from.
    pub fn memory(&self) -> &Arc<ConnectionMemory> {
        &self.memory
    }

    /// Returns the next frame. Passes the messages that begin in it to `count`.
    pub fn poll_counted(
        &mut self,
        cx: &mut Context<'_>,
        count: impl FnOnce(FrameStats),
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let polled = Pin::new(&mut self.source).poll_frame(cx);
        if polled.is_pending() {
            self.is_unread = false;
            // Has no error: the charge can only become smaller.
            let _ = self.charge_received(0);
        }
        if polled.is_pending() && self.is_overdue(cx) {
            let text = format!("grpc: message not complete after {MESSAGE_TIMEOUT:?}");
            return Poll::Ready(Some(Err(Status::deadline_exceeded(text))));
        }
        let frame = ready!(polled);
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            self.is_unread = true;
            let rejection = match self.frames.feed(data, self.bytes_max) {
                Ok(stats) => {
                    count(stats);
                    self.charge_received(data.len()).err()
                }
                Err(error) => Some(malformed(Status::resource_exhausted(error.to_string()))),
            };
            if let Some(status) = rejection {
                return Poll::Ready(Some(Err(status)));
            }
        }
        Poll::Ready(frame)
    }

    /// Charges what has been received and not handled yet. The part of a message that a stream has handled is gone; the
    /// only message of other calls stays until [`take_charge`](Self::take_charge).
    fn charge_received(&mut self, len: usize) -> Result<(), Status> {
        let bytes = match self.kind {
            Kind::BidiStream if self.is_unread => self.frames.partial_len() + UNREAD_BYTES,
            Kind::BidiStream => self.frames.partial_len(),
            _ => self.received + len,
        };
        self.received = bytes;
        match &self.charge {
            // An open charge counts as a lack of progress, whatever its size.
            Some(_) if bytes < SMALL_BYTES => {
                self.charge = None;
                Ok(())
            }
            Some(charge) => charge.resize(bytes),
            None if bytes >= SMALL_BYTES => {
                self.charge = Some(self.memory.charge(bytes)?);
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Returns whether the current message has exceeded [`MESSAGE_TIMEOUT`]. The part received so far occupies memory.
    fn is_overdue(&mut self, cx: &mut Context<'_>) -> bool {
        if self.frames.partial_len() == 0 {
            self.deadline = None;
            return false;
        }
        let deadline = self
            .deadline
            .get_or_insert_with(|| Box::pin(tokio::time::sleep(MESSAGE_TIMEOUT)));
        deadline.as_mut().poll(cx).is_ready()
    }
}

impl<B: Body<Data = Bytes, Error = Status> + Unpin> Body for LimitedBody<B> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.get_mut().poll_counted(cx, |_| {})
    }

    fn is_end_stream(&self) -> bool {
        self.source.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.source.size_hint()
    }
}
