//! Passes each request on a peer URL to its handler.

use super::access::Access;
use super::removed;
use super::service::Service;
use crate::connection::direct;
use crate::handlers::etcd::is_etcd_path;
use crate::http::{self, foundings, join, keys};
use crate::identity::REMOVED;
use crate::proof::Authenticator;
use crate::proof::wire::{self, Standing};
use crate::snapshot::fetch;
use ::http::header::{CONTENT_TYPE, ORIGIN};
use ::http::{Method, Request, Response, StatusCode, Version};
use api::quorate::peer::diagnosis_server::DiagnosisServer;
use api::quorate::peer::lease_handover_server::LeaseHandoverServer;
use api::quorate::peer::logins_server::LoginsServer;
use api::quorate::peer::observer_server::ObserverServer;
use api::quorate::peer::peer_server::PeerServer;
use hyper::body::Incoming;
use std::sync::Arc;
use tonic::body::Body;
use tower::Service as _;

/// Beginning of the paths of the gRPC service `LeaseHandover`.
const LEASE_HANDOVER_PATH: &str = "/quorate.peer.LeaseHandover/";
const DIAGNOSIS_PATH: &str = "/quorate.peer.Diagnosis/";
const LOGINS_PATH: &str = "/quorate.peer.Logins/";
const OBSERVER_PATH: &str = "/quorate.peer.Observer/";

#[derive(Clone)]
pub(super) struct Router {
    service: Service,
    grpc: PeerServer<Service>,
}

impl Router {
    pub(crate) fn new(service: Service) -> Router {
        let grpc =
            PeerServer::new(service.clone()).max_decoding_message_size(service.shared.message_bytes_max);
        Router { service, grpc }
    }

    pub(crate) fn authenticator(&self) -> Option<Arc<Authenticator>> {
        self.service.shared.authenticator.clone()
    }

    pub(crate) async fn route(self, request: Request<Incoming>) -> Response<Body> {
        let kind = request.headers().get(CONTENT_TYPE).map(|kind| kind.as_bytes());
        // Members use HTTP/2. A web page that rebinds its name to this member could send gRPC over HTTP/1.
        let is_grpc = request.version() == Version::HTTP_2
            && kind.is_some_and(|kind| kind.starts_with(b"application/grpc"));
        let cluster = self.service.shared.identity.cluster;
        // Browsers add this header to every POST, and members never do.
        if !is_grpc && request.headers().contains_key(ORIGIN) {
            let reason = "web pages cannot use peer URLs";
            self.service.record(request.extensions().get(), reason);
            let response = http::text(StatusCode::FORBIDDEN, format!("{reason}\n"));
            return http::with_cluster_id(response, cluster).map(Body::new);
        }
        let path = request.uri().path();
        if !is_grpc
            && is_etcd_path(path)
            && path != join::JOIN_PATH
            && removed::is_sender(request.headers(), &self.service)
        {
            let response = removed::tell_etcd(path, &self.service.shared.identity);
            return http::with_cluster_id(response, cluster).map(Body::new);
        }
        let access = Access::of(path, is_grpc);
        let is_http2 = request.version() == Version::HTTP_2;
        // Otherwise a stranger could leave hundreds of bodies unfinished on each connection.
        if is_http2 && access != Access::Members && request.method() != Method::GET {
            let response = http::text(StatusCode::HTTP_VERSION_NOT_SUPPORTED, "this path needs HTTP/1\n");
            return http::with_cluster_id(response, cluster).map(Body::new);
        }
        let standing = match access {
            Access::ByHandler if request.method() != Method::POST => Standing::Stranger,
            Access::Anyone => Standing::Stranger,
            Access::Members | Access::ByHandler => {
                self.service
                    .standing(request.headers(), request.extensions(), is_http2)
                    .await
            }
        };
        if (access, standing) == (Access::Members, Standing::Stranger) {
            return http::with_cluster_id(self.service.refuse(&request, is_grpc), cluster);
        }
        match is_grpc {
            true => self.route_grpc(request).await,
            false => self.route_http(request, standing).await,
        }
    }

    async fn route_grpc(mut self, request: Request<Incoming>) -> Response<Body> {
        // Not a rejection for good: the caller retries soon, and members that wait must hear from it.
        if let Err(reason) = self.service.shared.check_founding(request.headers()) {
            return match removed::is_sender(request.headers(), &self.service) {
                true => tonic::Status::failed_precondition(REMOVED).into_http(),
                false => tonic::Status::unavailable(reason).into_http(),
            };
        }
        let Ok(response) = match request.uri().path() {
            path if path.starts_with(DIAGNOSIS_PATH) => {
                DiagnosisServer::new(self.service).call(request).await
            }
            path if path.starts_with(LEASE_HANDOVER_PATH) => {
                LeaseHandoverServer::new(self.service).call(request).await
            }
            path if path.starts_with(OBSERVER_PATH) => ObserverServer::new(self.service).call(request).await,
            path if path.starts_with(LOGINS_PATH) => LoginsServer::new(self.service).call(request).await,
            _ => self.grpc.call(request).await,
        };
        response
    }

    async fn route_http(self, request: Request<Incoming>, standing: Standing) -> Response<Body> {
        let cluster = self.service.shared.identity.cluster;
        if request.method() == Method::POST && request.uri().path() == join::JOIN_PATH {
            let Service { shared, local } = &self.service;
            let connection = request.extensions().get().cloned();
            let record = |reason: &str| self.service.record(connection.as_ref(), reason);
            let response = join::respond(request, local, shared.demand(), standing, record).await;
            return http::with_cluster_id(response, cluster).map(Body::new);
        }
        let path = request.uri().path();
        if path == foundings::PATH {
            let response = foundings::respond(request, &self.service.shared, standing).await;
            return http::with_cluster_id(response, cluster).map(Body::new);
        }
        if let Some(authenticator) = self.authenticator().filter(|_| path == wire::PATH) {
            let response = keys::respond(request, &authenticator).await;
            return http::with_cluster_id(response, cluster).map(Body::new);
        }
        if (path == direct::PATH || path == fetch::PATH || is_etcd_path(path))
            && let Err(reason) = self.service.shared.check_founding(request.headers())
        {
            let response = http::text(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n"));
            return http::with_cluster_id(response, cluster).map(Body::new);
        }
        if path == fetch::PATH && request.method() == Method::POST {
            let response = fetch::respond(&request, &self.service.shared, &self.service.local);
            return http::with_cluster_id(response, cluster);
        }
        if path == direct::PATH {
            return direct::receive::accept(self.service, request);
        }
        if is_etcd_path(path) {
            match self.service.shared.etcd.get() {
                Some(protocol) => return protocol.serve(request).await.map(Body::new),
                None => self.service.shared.warn_about_etcd(),
            }
        }
        http::respond(
            request.method(),
            path,
            &self.service.shared.identity,
            &self.service.local,
        )
        .map(Body::new)
    }
}
