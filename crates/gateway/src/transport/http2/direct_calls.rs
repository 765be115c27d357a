//! Unary calls that are answered by the task of their connection, without a future, a channel or a body of their own.

use super::calls::Calls;
use super::limits::OUTPUT_MAX;
use super::response;
use super::shared_connection::SharedConnection;
use crate::transport::client::Client;
use crate::transport::{error_text, refusal};
use admission::memory::CallCharge;
use api::outcome::Outcome;
use bytes::{BufMut, Bytes};
use http2::{Connection, StreamId, UnaryRequest};
use std::sync::Arc;
use std::task::Context;
use tonic::Status;

/// Result of [`DirectCalls::call`].
pub(crate) enum Dispatch {
    /// The response has been written.
    Responded,
    /// The response will be written by [`DirectCalls::poll`].
    Pending,
    /// The call is left to the services.
    Declined,
}

/// Answers calls on the task of one connection. Sees each complete unary request before the services do.
pub(crate) trait DirectCalls: Send {
    /// Handles a request, or declines it. The message is in the connection's read buffer.
    fn call(&mut self, request: &UnaryRequest<'_>, responses: &mut Responses<'_>) -> Dispatch;

    /// Forgets a pending call whose client has cancelled it.
    fn cancel(&mut self, stream: StreamId);

    /// Called once after all requests of a read, for example to ask for one ReadIndex for all of them.
    fn end_batch(&mut self);

    /// Writes the responses of pending calls that are ready, and registers the waker of `cx` for the next one. Called
    /// whenever the connection's task runs, before new requests are read.
    fn poll(&mut self, cx: &mut Context<'_>, responses: &mut Responses<'_>);
}

/// Leaves all calls to the services.
pub(crate) struct NoDirectCalls;

impl DirectCalls for NoDirectCalls {
    fn call(&mut self, _: &UnaryRequest<'_>, _: &mut Responses<'_>) -> Dispatch {
        Dispatch::Declined
    }

    fn cancel(&mut self, _: StreamId) {}

    fn end_batch(&mut self) {}

    fn poll(&mut self, _: &mut Context<'_>, _: &mut Responses<'_>) {}
}

/// Takes the responses of direct calls.
pub(crate) struct Responses<'a> {
    pub(super) http2: &'a mut Connection,
    pub(super) calls: &'a mut Calls,
    pub(super) shared: &'a Arc<SharedConnection>,
    pub(super) client: &'a Client,
}

impl Responses<'_> {
    /// Writes a successful response with one message of `len` bytes, which `write` appends. `write` does not run if the
    /// client has cancelled the call. Fails if there is no memory for a response that the client does not read.
    /// A response that must wait takes over the `charge` of its call, so that a small one cannot fail.
    pub(crate) fn respond(
        &mut self,
        stream: StreamId,
        len: usize,
        charge: &mut Option<CallCharge>,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), Status> {
        if self.http2.output_len() <= OUTPUT_MAX && self.http2.can_respond(stream, len) {
            self.http2.respond(stream, len, write);
            Ok(())
        } else {
            self.respond_later(stream, len, charge, write)
        }
    }

    /// Sends a response as far as the client accepts it. Charges its memory until then.
    #[cold]
    fn respond_later(
        &mut self,
        stream: StreamId,
        len: usize,
        charge: &mut Option<CallCharge>,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), Status> {
        let charge = match charge.take() {
            Some(charge) => charge,
            None => self.client.memory.start_call()?,
        };
        let mut framed = Vec::with_capacity(5 + len);
        framed.put_u8(0);
        // The caller has checked the length.
        framed.put_u32(len as u32);
        write(&mut framed);
        let message = self.client.memory.track(Bytes::from(framed))?;
        let shared = Arc::clone(self.shared);
        self.calls.start(stream, async move {
            response::send_message(&shared, stream, message).await;
            drop(charge);
        });
        Ok(())
    }

    /// Refuses a request that was not processed, so that its client repeats it at another member.
    pub(crate) fn refuse(&mut self, stream: StreamId) {
        refusal::refuse(stream, self.http2, self.client);
    }

    /// Writes the response to a failed call.
    pub(crate) fn respond_error(&mut self, stream: StreamId, status: &Status, outcome: Option<Outcome>) {
        let field = outcome.map(|outcome| (Outcome::HEADER, outcome.name()));
        self.http2.respond_error_with(
            stream,
            status.code() as u32,
            &error_text::bounded(status.message()),
            field,
        );
    }
}
