//! What is kept of a call, so that its rejection can be recorded.

use crate::messages::unary::HEADER;
use crate::shared::Shared;
use crate::shared::caller::Credentials;
use crate::shared::library::Library;
use admission::client_identity::ClientIdentity;
use admission::memory::SMALL_BYTES;
use api::methods::Rpc;
use bytes::Bytes;
use http::request::Parts;
use std::sync::Arc;
use tonic::Status;

/// The caller and the request of a call. Puts and gets have none, because the node collects these facts anyway.
pub(super) struct Attempt {
    client: Arc<ClientIdentity>,
    pub(super) credentials: Credentials,
    pub(super) library: Library,
    /// With its gRPC header; empty until it has arrived.
    request: Bytes,
}

impl Attempt {
    pub(super) fn new(client: &Arc<ClientIdentity>, request: &Parts) -> Box<Attempt> {
        Box::new(Attempt {
            client: Arc::clone(client),
            credentials: Credentials::from_headers(&request.headers, &request.extensions),
            library: Library::from_headers(&request.headers),
            request: Bytes::new(),
        })
    }

    /// Keeps the request, unless it is large and its call can outlive the charge for it.
    pub(super) fn set_request(&mut self, method: Rpc, framed: &Bytes) {
        if framed.len() < SMALL_BYTES {
            self.request = Bytes::copy_from_slice(framed);
        } else if method == Rpc::Txn {
            self.request = framed.clone();
        }
    }

    /// Records the error of the call if it is a rejection.
    pub(super) fn record(&self, shared: &Shared, method: Rpc, status: &Status) {
        let message = self.request.get(HEADER..).unwrap_or_default();
        shared.record_call(&self.client, method, &self.credentials, message, status);
    }
}
