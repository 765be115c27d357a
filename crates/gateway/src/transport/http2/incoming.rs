//! Passes new requests to the services.

use super::calls::Calls;
use super::direct_calls::Responses;
use super::request_body::RequestStream;
use super::shared_connection::{SharedConnection, State};
use super::{request, request_end, response};
use crate::transport::application::Handler;
use crate::transport::body::client_body::ClientBody;
use crate::transport::client::Client;
use crate::transport::content_type::is_call;
use admission::memory::{CallCharge, SMALL_BYTES, UNREAD_BYTES};
use bytes::Bytes;
use http::{HeaderMap, StatusCode};
use http2::{Head, Reason, StreamId};
use std::sync::Arc;

/// Access to everything that starting a request needs.
pub(super) struct Incoming<'a, H> {
    pub(crate) client: &'a Arc<Client>,
    pub(crate) handler: &'a Arc<H>,
    pub(crate) shared: &'a Arc<SharedConnection>,
    pub(crate) state: &'a mut State,
    pub(crate) calls: &'a mut Calls,
}

impl<H: Handler> Incoming<'_, H> {
    /// Returns what a direct call needs to respond.
    pub(crate) fn responses(&mut self) -> Responses<'_> {
        Responses {
            http2: &mut self.state.http2,
            calls: self.calls,
            shared: self.shared,
            client: self.client,
        }
    }

    /// Passes a request to the services. `body` is its complete body, or `None` if it arrives later.
    pub(crate) fn start(&mut self, stream: StreamId, head: &Head, body: Option<Bytes>) {
        let head_memory = head.memory();
        let charge = match head_memory > SMALL_BYTES {
            true => self.client.memory.charge(head_memory).map(Some),
            false => Ok(None),
        };
        let Ok(charge) = charge else {
            return self.state.http2.reset(stream, Reason::REFUSED_STREAM);
        };
        let Some(request) = request::convert(head) else {
            let http2 = &mut self.state.http2;
            return http2.send_headers(stream, StatusCode::BAD_REQUEST, &HeaderMap::new(), true);
        };
        let awaits_end = body.is_none() && request_end::is_finite(&request);
        let discarded_max = awaits_end.then(|| self.client.transport.options.discarded_bytes_max());
        let has_more = body.is_none();
        let request = request.map(|()| match body {
            Some(body) => ClientBody::Whole(body),
            None => ClientBody::Http2(RequestStream::new(stream, self.shared, self.state, discarded_max)),
        });
        let has_body = request.method() != http::Method::HEAD;
        let (client, handler) = (Arc::clone(self.client), Arc::clone(self.handler));
        let shared = Arc::clone(self.shared);
        self.calls.start(stream, async move {
            if client.backpressure.is_blocked() && is_call(&request) {
                // Charged while it waits: a client can send thousands of calls without reading.
                match charge_waiting(&client, has_more) {
                    Ok(_charge) => client.backpressure.released().await,
                    // Not even the rejections would be read.
                    Err(_) if client.memory.is_stalled() => return client.memory.evict(),
                    Err(_) => {}
                }
            }
            let is_page = !is_call(&request) && !request.uri().path().starts_with("/v3/");
            if is_page && Box::pin(wait_for_turn(&client, &shared, has_more)).await.is_err() {
                return shared.reset(stream, Reason::REFUSED_STREAM);
            }
            // Boxed, so that a stream does not keep this memory for as long as it lives.
            let response = Box::pin(handler.handle(request)).await;
            if awaits_end && shared.is_discarding(stream) {
                if !response.extensions().get().is_some_and(request_end::is_urgent) {
                    // Boxed, because the state of all other calls would grow.
                    Box::pin(request_end::wait(&client, &shared, stream)).await;
                }
                shared.lock().discarded.remove(&stream);
            }
            response::send(&client, &shared, stream, response, has_body).await;
            drop(charge);
        });
    }
}

/// Charges a request that waits for its handler. If its body is incomplete, the client can send a whole window meanwhile.
fn charge_waiting(client: &Client, has_more: bool) -> Result<CallCharge, tonic::Status> {
    let mut charge = client.memory.start_call()?;
    if has_more {
        charge.add(UNREAD_BYTES)?;
    }
    Ok(charge)
}

/// Lets the thread serve its other connections before each page. A scrape takes milliseconds and needs no login, and one
/// read can contain thousands.
async fn wait_for_turn(
    client: &Client,
    connection: &SharedConnection,
    has_more: bool,
) -> Result<(), tonic::Status> {
    let _turn = match connection.page_turn.try_lock() {
        Ok(turn) => turn,
        Err(_) => {
            let _charge = charge_waiting(client, has_more)?;
            connection.page_turn.lock().await
        }
    };
    tokio::task::yield_now().await;
    Ok(())
}
