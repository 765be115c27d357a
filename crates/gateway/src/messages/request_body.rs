//! Requests on their way to handlers.

use crate::shared::accounting::CallAccount;
use crate::shared::caller::{ANONYMOUS_BYTES_MAX, Credentials};
use crate::shared::rpc_thread::RpcThread;
use crate::transport::body::client_body::ClientBody;
use crate::transport::body::limited_body::LimitedBody;
use admission::memory::{Charge, ConnectionMemory};
use api::methods::Rpc;
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use http_body_util::combinators::UnsyncBoxBody;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use tonic::Status;

/// Source of a call's request bytes.
pub(crate) enum RequestSource {
    /// A client's connection.
    Wire(ClientBody),
    /// The JSON gateway.
    Json(UnsyncBoxBody<Bytes, Status>),
}

impl Body for RequestSource {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        match self.get_mut() {
            RequestSource::Wire(body) => Pin::new(body).poll_frame(cx),
            RequestSource::Json(body) => Pin::new(body).poll_frame(cx),
        }
    }

    fn is_end_stream(&self) -> bool {
        match self {
            RequestSource::Wire(body) => body.is_end_stream(),
            RequestSource::Json(body) => body.is_end_stream(),
        }
    }

    fn size_hint(&self) -> SizeHint {
        match self {
            RequestSource::Wire(body) => body.size_hint(),
            RequestSource::Json(body) => body.size_hint(),
        }
    }
}

/// The request messages of a call. Counts them, and rejects messages that are too large.
pub(crate) struct RequestBody {
    body: LimitedBody<RequestSource>,
    /// The whole request, if it was received before its handler began.
    received: Bytes,
    rpc_thread: Arc<RpcThread>,
    method: Rpc,
    account: Option<Arc<CallAccount>>,
}

impl RequestBody {
    pub(crate) fn new(
        source: RequestSource,
        headers: &mut http::HeaderMap,
        rpc_thread: Arc<RpcThread>,
        memory: Arc<ConnectionMemory>,
        method: Rpc,
        account: Option<Arc<CallAccount>>,
    ) -> RequestBody {
        let bytes_max = rpc_thread.shared.options.message_bytes_max();
        RequestBody {
            body: LimitedBody::new(source, headers, method.kind(), bytes_max, memory),
            received: Bytes::new(),
            rpc_thread,
            method,
            account,
        }
    }

    /// Keeps the whole request for the handler.
    pub(crate) fn set_received(&mut self, framed: Bytes) {
        self.received = framed;
    }

    /// Returns the message of [`set_received`](Self::set_received), without its gRPC header.
    pub(crate) fn received_message(&self) -> &[u8] {
        self.received.get(super::unary::HEADER..).unwrap_or_default()
    }

    /// Returns the request of [`set_received`](Self::set_received).
    pub(crate) fn take_received(&mut self) -> Bytes {
        std::mem::take(&mut self.received)
    }

    /// Returns whether the call came through the JSON gateway.
    pub(crate) fn is_json(&self) -> bool {
        matches!(self.body.source(), RequestSource::Json(_))
    }

    pub(crate) fn method(&self) -> Rpc {
        self.method
    }

    /// Describes the request of [`set_received`](Self::set_received) for the audit log.
    pub(crate) fn describe(&self) {
        if let Some(account) = &self.account {
            account.describe(&self.received);
        }
    }

    /// Returns the account of the call, if it has one.
    pub(crate) fn account(&self) -> Option<&Arc<CallAccount>> {
        self.account.as_ref()
    }

    /// Returns the charge for the request, to be held until it has been handled.
    pub(crate) fn take_charge(&mut self) -> Option<Charge> {
        self.body.take_charge()
    }

    /// Returns the account of the connection that the request came from.
    pub(crate) fn memory(&self) -> &Arc<ConnectionMemory> {
        self.body.memory()
    }

    /// Limits a compressed request of a caller without valid credentials. Its length is not known in advance.
    pub(crate) async fn restrict_compressed(&mut self, parts: &http::request::Parts) {
        if let Err(status) = self.check_caller(parts, usize::MAX).await
            && let Some(decompressor) = self.body.decompressor()
        {
            decompressor.restrict(ANONYMOUS_BYTES_MAX, status);
        }
    }

    /// Returns whether the messages can be compressed.
    pub(crate) fn is_compressed(&mut self) -> bool {
        self.body.decompressor().is_some()
    }

    /// Rejects a caller without valid credentials before the rest of a large request is received.
    pub(crate) fn check_caller(
        &self,
        parts: &http::request::Parts,
        message_len: usize,
    ) -> impl Future<Output = Result<(), Status>> + Send + use<> {
        let is_login = self.method == Rpc::Authenticate;
        let credentials = Credentials::from_headers(&parts.headers, &parts.extensions);
        let shared = Arc::clone(&self.rpc_thread.shared);
        async move {
            shared
                .check_large_request(credentials, is_login, message_len)
                .await
        }
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let this = self.get_mut();
        if !this.received.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(this.take_received()))));
        }
        this.body.poll_counted(cx, |stats| {
            let counters = &this.rpc_thread.counters;
            counters.received(this.method, stats.messages, stats.bytes);
            if let Some(account) = &this.account {
                account.charge(stats.bytes);
            }
        })
    }

    fn is_end_stream(&self) -> bool {
        self.received.is_empty() && self.body.is_end_stream()
    }
}
