//! Holds back a response until its request is complete.
//!
//! A response that ends before its request must be followed by a reset of the stream. Reverse proxies such as HAProxy 2.6
//! then cancel the call, and the client never sees the error. It would not learn, for example, that it must log in again.
//! So the rest of the request is received first, and discarded.

use super::shared_connection::SharedConnection;
use crate::transport::body::client_body::MESSAGE_TIMEOUT;
use crate::transport::client::Client;
use crate::transport::content_type::is_call;
use crate::transport::refusal;
use api::methods::{Kind, Rpc};
use http::{Request, header};
use http2::StreamId;
use std::future::poll_fn;
use std::task::Poll;
use tonic::{Code, Status};

/// Returns whether the client ends a request without waiting for a response.
pub(super) fn is_finite<B>(request: &Request<B>) -> bool {
    match is_call(request) {
        true => Rpc::find(request.uri().path()).is_ok_and(|method| method.kind() != Kind::BidiStream),
        false => request.headers().contains_key(header::CONTENT_LENGTH),
    }
}

/// Returns whether an error is sent without waiting: the request is malformed or late, or belongs to another server.
pub(super) fn is_urgent(status: &Status) -> bool {
    status.code() == Code::DeadlineExceeded || refusal::is_refusal(status) || refusal::is_malformed(status)
}

/// Waits for the end of a request whose handler has stopped reading it. Gives up on a request that is too long or too
/// slow, and if there is no memory for another open call.
pub(super) async fn wait(client: &Client, connection: &SharedConnection, stream: StreamId) {
    let Ok(_charge) = client.memory.start_call() else {
        return;
    };
    let ended = poll_fn(|cx| match connection.lock().discarded.get_mut(&stream) {
        Some(discarded) => {
            discarded.waker = Some(cx.waker().clone());
            Poll::Pending
        }
        None => Poll::Ready(()),
    });
    let _ = tokio::time::timeout(MESSAGE_TIMEOUT, ended).await;
}
