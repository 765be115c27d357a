//! Routes the requests of a member's connections to gRPC or plain HTTP.

use crate::call::client_version::ClientVersion;
use crate::call::connection::Connection;
use crate::call::failover::Failover;
use crate::call::kv_calls::KvCalls;
use crate::call::response_body::ResponseBody;
use crate::call::rpc;
use crate::messages::request_body::RequestSource;
use crate::services::Services;
use crate::shared::Shared;
use crate::shared::library::Library;
use crate::shared::metrics::Counters;
use crate::shared::rpc_thread::RpcThread;
use crate::socket::AllowedProtocols;
use crate::transport::application::{Application, Handler};
use crate::transport::body::client_body::ClientBody;
use crate::transport::client::Client;
use crate::transport::content_type::is_call;
use crate::transport::http2::direct_calls::DirectCalls;
use crate::transport::{refusal, trace};
use admission::saturation::Limit;
use api::methods::{Rpc, RpcService};
use http::{Request, Response, StatusCode};
use http_body_util::Full;
use std::sync::Arc;

/// The services of one RPC thread.
pub(crate) struct Router {
    rpc_thread: Arc<RpcThread>,
    services: Arc<Services>,
}

impl Router {
    pub(crate) fn new(shared: Arc<Shared>, counters: Arc<Counters>) -> Router {
        Router {
            services: Arc::new(Services::new(&shared)),
            rpc_thread: Arc::new(RpcThread { shared, counters }),
        }
    }
}

impl Application for Router {
    type Handler = Connection;

    fn start(&self) {
        let node = self.rpc_thread.shared.node.clone();
        tokio::spawn(async move { node.run_completion_queue().await });
    }

    fn connect(&self, client: Arc<Client>) -> Connection {
        let failover = Failover::new();
        if self.rpc_thread.shared.options.leader_loss_all_clients {
            failover.identify(|| Library::Any);
        }
        Connection {
            client,
            rpc_thread: Arc::clone(&self.rpc_thread),
            services: Arc::clone(&self.services),
            version: ClientVersion::default(),
            failover: Arc::new(failover),
        }
    }
}

impl Handler for Connection {
    type Body = ResponseBody;

    async fn handle(&self, mut request: Request<ClientBody>) -> Response<ResponseBody> {
        if self.rpc_thread.shared.options.print_headers {
            trace::print(&request);
        }
        if let Some(name) = self.client.certificate_user() {
            request.extensions_mut().insert(name.clone());
        }
        if self.client.slot.is_reserved()
            && !is_for_operators(request.uri().path())
            && !Box::pin(self.client.slot.upgrade()).await
        {
            return too_many_connections(is_call(&request));
        }
        match (is_call(&request), self.client.protocols) {
            (true, AllowedProtocols::All | AllowedProtocols::Grpc) => {
                rpc::call(self, request.map(RequestSource::Wire)).await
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

    fn direct_calls(self: Arc<Self>) -> Box<dyn DirectCalls> {
        Box::new(KvCalls::new(self))
    }

    fn is_refusing(&self) -> bool {
        self.rpc_thread.shared.quorum_loss.is_lost() || self.is_starting()
    }

    fn is_starting(&self) -> bool {
        !self.rpc_thread.shared.opening.is_open()
    }
}

/// Returns whether a request is served even beyond the limit of connections.
fn is_for_operators(path: &str) -> bool {
    match Rpc::find(path).ok().or_else(|| Rpc::find_json(path)) {
        Some(method) => {
            method == Rpc::Authenticate
                || method.service() == RpcService::Health
                || api::status_login::accepts_token(method)
        }
        None => ["/livez", "/readyz", "/health", "/metrics", "/version"]
            .iter()
            .any(|prefix| path.starts_with(prefix)),
    }
}

fn too_many_connections(is_grpc: bool) -> Response<ResponseBody> {
    let status = tonic::Status::unavailable(format!("quorate: {}", Limit::Connections.advice()));
    match is_grpc {
        true => rpc::error_response(refusal::not_processed(status)),
        false => crate::json::error::unary(&status),
    }
}
