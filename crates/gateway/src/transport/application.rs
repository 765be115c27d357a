//! Interface between the transport and the code that answers its requests.

use super::body::client_body::ClientBody;
use super::client::Client;
use super::http2::direct_calls::{DirectCalls, NoDirectCalls};
use bytes::Bytes;
use http::{Request, Response};
use http_body::Body;
use std::sync::Arc;
use tonic::Status;

/// Serves the connections of one RPC thread.
pub(crate) trait Application: Send + Sync + 'static {
    type Handler: Handler;

    /// Runs on the thread, before its first connection.
    fn start(&self) {}

    /// Returns the handler for a new connection.
    fn connect(&self, client: Arc<Client>) -> Self::Handler;
}

/// Answers the requests of one connection.
pub(crate) trait Handler: Send + Sync + 'static {
    type Body: Body<Data = Bytes, Error = Status> + Send + 'static;

    /// Handles one request.
    fn handle(&self, request: Request<ClientBody>) -> impl Future<Output = Response<Self::Body>> + Send;

    /// Returns the calls that the task of an HTTP/2 connection answers itself.
    fn direct_calls(self: Arc<Self>) -> Box<dyn DirectCalls> {
        Box::new(NoDirectCalls)
    }

    /// Returns whether clients are sent to other servers at the moment.
    fn is_refusing(&self) -> bool {
        false
    }

    /// Returns whether the server has not begun to serve most calls.
    fn is_starting(&self) -> bool {
        false
    }
}
