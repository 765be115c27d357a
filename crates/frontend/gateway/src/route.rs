//! Routes the requests of one connection to gRPC or plain HTTP.

use crate::backpressure::Backpressure;
use crate::body::{ClientBody, RequestSource, ResponseBody};
use crate::caller::CertificateName;
use crate::rpc::{self, ClientVersion};
use crate::rpc_thread::RpcThread;
use crate::serve::ConnectionGuard;
use crate::socket::{AllowedProtocols, ClientCertificate};
use crate::trace;
use admission::client_identity::ClientIdentity;
use admission::memory::ConnectionMemory;
use http::{HeaderValue, Request, Response, StatusCode, Version, header};
use http_body_util::Full;
use std::sync::Arc;
use tokio::sync::OwnedSemaphorePermit;

/// State shared by all requests of one connection.
pub(crate) struct Connection {
    pub rpc_thread: Arc<RpcThread>,
    pub protocols: AllowedProtocols,
    /// Result of the TLS handshake; `None` for plain text.
    pub certificate: Option<ClientCertificate>,
    pub client: ClientVersion,
    pub identity: Arc<ClientIdentity>,
    /// Memory that the client makes this member hold.
    pub memory: Arc<ConnectionMemory>,
    /// Delays calls while the client does not read from its socket.
    pub backpressure: Arc<Backpressure>,
    /// Count the connection as open. A WebSocket keeps them after the HTTP connection has ended.
    pub guards: Arc<(ConnectionGuard, OwnedSemaphorePermit)>,
}

impl Connection {
    /// Returns whether the connection's listener accepts gRPC calls.
    pub fn accepts_grpc(&self) -> bool {
        matches!(self.protocols, AllowedProtocols::All | AllowedProtocols::Grpc)
    }

    /// Returns the user that the client's certificate names, if certificates identify users.
    pub fn certificate_user(&self) -> Option<&CertificateName> {
        let names_users = self.rpc_thread.shared.options.certificate_users;
        let certificate = self.certificate.as_ref().filter(|_| names_users);
        certificate.and_then(|certificate| certificate.name.as_ref())
    }

    /// Handles one request.
    pub async fn handle(&self, mut request: Request<ClientBody>) -> Response<ResponseBody> {
        if self.rpc_thread.shared.options.print_headers {
            trace::print(&request);
        }
        if let Some(name) = self.certificate_user() {
            request.extensions_mut().insert(name.clone());
        }
        // gRPC over HTTP/1 would let web pages bypass the access checks of `http`.
        let content_type = request.headers().get(header::CONTENT_TYPE);
        let is_grpc =
            request.version() == Version::HTTP_2 && is_grpc(content_type.map(HeaderValue::as_bytes));
        match (is_grpc, self.protocols) {
            (true, AllowedProtocols::All | AllowedProtocols::Grpc) => {
                if self.backpressure.is_blocked() {
                    // Charged while it waits: a client can send thousands of calls without reading.
                    let Ok(_charge) = self.memory.start_call() else {
                        // Not even the rejections would be read.
                        self.memory.evict();
                        return rpc::error_response(crate::rejected(model::Rejection::TooManyRequests));
                    };
                    self.backpressure.released().await;
                }
                let request = request.map(RequestSource::Wire);
                let rpc_thread = Arc::clone(&self.rpc_thread);
                rpc::call(rpc_thread, &self.client, &self.identity, &self.memory, request).await
            }
            (false, AllowedProtocols::All | AllowedProtocols::Http | AllowedProtocols::Metrics) => {
                crate::http::handle(self, request).await
            }
            (true, AllowedProtocols::Http | AllowedProtocols::Metrics) | (false, AllowedProtocols::Grpc) => {
                let mut response = Response::new(ResponseBody::Whole(Full::default()));
                *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
                response
            }
        }
    }
}

/// Returns whether the content type is gRPC: `application/grpc`, optionally with `+proto` or a parameter.
/// `application/grpc-web` is a different protocol.
pub(crate) fn is_grpc(content_type: Option<&[u8]>) -> bool {
    let rest = content_type.and_then(|kind| kind.strip_prefix(b"application/grpc"));
    matches!(rest.map(<[u8]>::first), Some(None | Some(b'+' | b';')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_is_recognized_by_its_content_type() {
        let check = |kind: &str| is_grpc(Some(kind.as_bytes()));
        assert!(
            check("application/grpc") && check("application/grpc+proto") && check("application/grpc;x=y")
        );
        assert!(!check("application/grpc-web") && !check("application/json") && !is_grpc(None));
    }
}
