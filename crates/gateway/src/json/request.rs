//! Requests as JSON, from their first byte until they are protobuf.

use super::messages;
use super::response::LARGE_MESSAGE_BYTES;
use super::schema::Schema;
use crate::call::connection::Connection;
use crate::shared::caller::{ANONYMOUS_BYTES_MAX, Credentials};
use crate::shared::rpc_thread::RpcThread;
use crate::transport::body::client_body::MESSAGE_TIMEOUT;
use admission::client_identity::ClientIdentity;
use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES};
use admission::saturation::Limit;
use api::methods::Rpc;
use bytes::Bytes;
use http::Request;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Context;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Sleep;
use tonic::Status;

const TOO_LARGE: &str = "request body too large";

/// Limits and charges the request object that is arriving.
pub(super) struct RequestLimiter {
    rpc_thread: Arc<RpcThread>,
    memory: Arc<ConnectionMemory>,
    credentials: Credentials,
    client: Arc<ClientIdentity>,
    method: Rpc,
    /// Whether the credentials have been checked.
    is_admitted: bool,
    charge: Option<Charge>,
}

impl RequestLimiter {
    /// Creates the limiter for a call with the metadata of `request`.
    pub(crate) fn new<B>(connection: &Connection, method: Rpc, request: &Request<B>) -> RequestLimiter {
        RequestLimiter {
            rpc_thread: Arc::clone(&connection.rpc_thread),
            memory: Arc::clone(&connection.client.memory),
            credentials: Credentials::from_headers(request.headers(), request.extensions()),
            client: Arc::clone(&connection.client.identity),
            method,
            is_admitted: false,
            charge: None,
        }
    }

    /// Must be called whenever more of the object has arrived, with its length so far; zero between objects.
    pub(crate) async fn received(&mut self, len: usize) -> Result<(), Status> {
        if len > json_bytes_max(&self.rpc_thread) {
            return Err(Status::resource_exhausted(TOO_LARGE));
        }
        match &self.charge {
            _ if len < SMALL_BYTES => self.charge = None,
            Some(charge) => charge.resize(len)?,
            None => self.charge = Some(self.memory.charge(len)?),
        }
        if len > ANONYMOUS_BYTES_MAX && !self.is_admitted {
            let shared = &self.rpc_thread.shared;
            let credentials = self.credentials.clone();
            let is_login = self.method == Rpc::Authenticate;
            let checked = shared.check_large_request(credentials, is_login, len).await;
            checked.inspect_err(|status| {
                shared.record_call(&self.client, self.method, &self.credentials, &[], status)
            })?;
            // The limit for logins depends on their length.
            self.is_admitted = !is_login;
        }
        Ok(())
    }

    pub(crate) fn memory(&self) -> &Arc<ConnectionMemory> {
        &self.memory
    }
}

/// Time limit for a request that has arrived in part.
#[derive(Default)]
pub(super) struct Deadline(Option<Pin<Box<Sleep>>>);

impl Deadline {
    /// Returns whether the current request has been incomplete for [`MESSAGE_TIMEOUT`]. Wakes the task when it has.
    pub(crate) fn is_over(&mut self, is_partial: bool, cx: &mut Context<'_>) -> bool {
        if !is_partial {
            self.0 = None;
            return false;
        }
        let sleep = || Box::pin(tokio::time::sleep(MESSAGE_TIMEOUT));
        self.0.get_or_insert_with(sleep).as_mut().poll(cx).is_ready()
    }
}

/// Converts a request to a gRPC message with its header, outside the RPC thread if it is large.
pub(super) async fn convert(
    schema: &'static Schema,
    json: Bytes,
    memory: &Arc<ConnectionMemory>,
) -> Result<Bytes, Status> {
    if json.len() < LARGE_MESSAGE_BYTES {
        return messages::frame(&schema.decode_request(&json)?);
    }
    let charge = memory.charge(Schema::conversion_bytes(&json))?;
    let convert = move || {
        let framed = schema
            .decode_request(&json)
            .and_then(|request| messages::frame(&request));
        drop(charge);
        framed
    };
    tokio::task::spawn_blocking(convert)
        .await
        .map_err(|error| Status::internal(error.to_string()))?
}

/// Waits until another call may start. etcd's gateway uses a single gRPC connection, so its limit of streams per
/// connection applies to all JSON calls together.
pub(super) async fn call_permit(rpc_thread: &RpcThread) -> Result<OwnedSemaphorePermit, Status> {
    let shared = &rpc_thread.shared;
    let _reached = (shared.json_calls.available_permits() == 0)
        .then(|| shared.memory.saturation().reach(Limit::Streams));
    let permit = Arc::clone(&shared.json_calls).acquire_owned().await;
    permit.map_err(|_| crate::status::rejected(model::Rejection::Stopped))
}

/// Returns the size limit of a JSON request. Base64 is a third larger than the bytes, and field names need space too.
pub(super) fn json_bytes_max(rpc_thread: &RpcThread) -> usize {
    rpc_thread.shared.options.message_bytes_max().saturating_mul(2)
}

/// Returns the error for a request whose rest does not arrive.
pub(super) fn timed_out() -> Status {
    Status::deadline_exceeded("request body not received in time")
}

/// The console splits a file to import after these refusals, and released pages recognize them by their words.
#[cfg(test)]
#[test]
fn refusals_of_large_requests_have_the_format_that_the_console_reads() {
    assert_eq!(TOO_LARGE, "request body too large");
    assert!(
        super::split::Error::TooLarge(1)
            .to_string()
            .contains("object larger than")
    );
}
