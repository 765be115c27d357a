//! Body of a request that does not arrive in one piece.

use super::shared_connection::{Discarded, SharedConnection};
use bytes::{Bytes, BytesMut};
use http2::StreamId;
use std::mem;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tonic::Status;

/// Bytes that have been received and not read. The stream's window limits them.
#[derive(Default)]
pub(super) struct BodyState {
    data: BytesMut,
    end: Option<End>,
    waker: Option<Waker>,
    /// Bytes to discard if the handler stops reading; `None` if the response does not wait for them.
    pub(crate) discarded_max: Option<usize>,
}

#[derive(Clone, Copy)]
enum End {
    Complete,
    /// The client has reset the stream, or the connection has closed.
    Failed,
}

impl BodyState {
    /// Adds data that has arrived.
    pub(crate) fn push(&mut self, data: &[u8], is_end: bool) {
        self.data.extend_from_slice(data);
        if is_end {
            self.end = Some(End::Complete);
        }
        self.wake();
    }

    /// Ends the body early.
    pub(crate) fn fail(&mut self) {
        if self.end.is_none() {
            self.end = Some(End::Failed);
            self.wake();
        }
    }

    fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

/// The reading end of a request's body. The client can send more once data has been read.
pub(crate) struct RequestStream {
    stream: StreamId,
    connection: Arc<SharedConnection>,
}

impl RequestStream {
    /// Creates the body of a request that has just begun. `state` has the connection's streams.
    pub(super) fn new(
        stream: StreamId,
        connection: &Arc<SharedConnection>,
        state: &mut super::shared_connection::State,
        discarded_max: Option<usize>,
    ) -> RequestStream {
        let body = BodyState {
            discarded_max,
            ..BodyState::default()
        };
        state.bodies.insert(stream, body);
        RequestStream {
            stream,
            connection: Arc::clone(connection),
        }
    }

    /// Returns everything that has arrived since the last call; `None` at the end.
    pub(crate) fn poll_data(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Bytes, Status>>> {
        let mut state = self.connection.lock();
        let state = &mut *state;
        let Some(body) = state.bodies.get_mut(&self.stream) else {
            return Poll::Ready(None);
        };
        if !body.data.is_empty() {
            let data = mem::take(&mut body.data).freeze();
            state.http2.release(self.stream, data.len());
            self.connection.task.wake();
            return Poll::Ready(Some(Ok(data)));
        }
        match body.end {
            Some(End::Complete) => Poll::Ready(None),
            Some(End::Failed) => Poll::Ready(Some(Err(Status::cancelled("stream closed by the client")))),
            None => {
                body.waker = Some(cx.waker().clone());
                Poll::Pending
            }
        }
    }

    /// Returns whether everything has been read.
    pub(crate) fn is_end(&self) -> bool {
        match self.connection.lock().bodies.get(&self.stream) {
            Some(body) => body.data.is_empty() && matches!(body.end, Some(End::Complete)),
            None => true,
        }
    }
}

impl Drop for RequestStream {
    fn drop(&mut self) {
        let mut state = self.connection.lock();
        if let Some(body) = state.bodies.remove(&self.stream)
            && let (None, Some(bytes_left)) = (body.end, body.discarded_max)
        {
            state.http2.release(self.stream, body.data.len());
            let waker = None;
            state
                .discarded
                .insert(self.stream, Discarded { bytes_left, waker });
            self.connection.task.wake();
        }
    }
}
