//! Fake server with predefined responses, on its own port.

use api::etcdserverpb::auth_server::AuthServer;
use api::etcdserverpb::kv_server::{Kv, KvServer};
use api::etcdserverpb::lease_server::{Lease, LeaseServer};
use api::etcdserverpb::watch_server::{Watch, WatchServer};
use futures::stream::{self, BoxStream, StreamExt};
use rpc_client::pb::etcdserverpb::watch_request::RequestUnion;
use rpc_client::pb::etcdserverpb::*;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use tokio::task::JoinHandle;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_health::ServingStatus;
use tonic_health::server::{HealthReporter, health_reporter};

type RpcResult<T> = Result<Response<T>, Status>;

/// Behavior of the server for one request.
#[derive(Clone, Debug)]
pub(crate) enum Behavior {
    Respond,
    Reject(Code, &'static str),
    /// Never responds.
    Hang,
}

/// Responses of one watch stream. Afterwards, the stream breaks or stays idle.
#[derive(Clone, Debug)]
pub(crate) struct WatchScript {
    pub responses: Vec<WatchResponse>,
    pub breaks: bool,
}

#[derive(Default)]
pub(crate) struct State {
    /// For the next requests. Later ones succeed.
    pub behaviors: VecDeque<Behavior>,
    pub watches: VecDeque<WatchScript>,
    /// For the next keep-alives. Later ones succeed.
    pub renewals: VecDeque<Behavior>,
    /// TTLs of the next keep-alive responses. Later ones are 0.
    pub ttls: VecDeque<i64>,
    /// Names of the received requests, with their token.
    pub requests: Vec<String>,
    pub created: Vec<WatchCreateRequest>,
    pub tokens: u32,
    /// Revisions for the answers to the next requests for progress. Later ones are ignored.
    pub reports: VecDeque<i64>,
    /// Whether progress is reported without regard to the watches, as by etcd 3.5.0.
    pub reports_prematurely: bool,
    /// Whether a watch stream breaks after the last of `reports`.
    pub breaks_after_reports: bool,
}

#[derive(Clone)]
pub(crate) struct FakeServer {
    pub state: Arc<Mutex<State>>,
    pub endpoint: String,
    health: HealthReporter,
    task: Arc<JoinHandle<()>>,
}

impl Drop for FakeServer {
    fn drop(&mut self) {
        if Arc::strong_count(&self.task) == 1 {
            self.task.abort();
        }
    }
}

impl FakeServer {
    pub(crate) async fn start(behaviors: impl IntoIterator<Item = Behavior>) -> FakeServer {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = listener.local_addr().unwrap().to_string();
        let state = Arc::new(Mutex::new(State {
            behaviors: behaviors.into_iter().collect(),
            ..Default::default()
        }));
        let service = Service(state.clone());
        let (health, health_service) = health_reporter();
        let server = Server::builder()
            .add_service(health_service)
            .add_service(KvServer::new(service.clone()))
            .add_service(WatchServer::new(service.clone()))
            .add_service(LeaseServer::new(service.clone()))
            .add_service(AuthServer::new(service))
            .serve_with_incoming(TcpListenerStream::new(listener));
        let task = tokio::spawn(async move { server.await.unwrap() });
        FakeServer {
            state,
            endpoint,
            health,
            task: Arc::new(task),
        }
    }

    /// Fails health checks from now on.
    pub(crate) async fn stop_serving(&self) {
        self.health
            .set_service_status("", ServingStatus::NotServing)
            .await;
    }

    pub(crate) fn requests(&self) -> Vec<String> {
        self.state.lock().unwrap().requests.clone()
    }
}

#[derive(Clone)]
pub(crate) struct Service(Arc<Mutex<State>>);

impl Service {
    async fn respond<Q, A: Default>(&self, name: &str, request: &Request<Q>) -> RpcResult<A> {
        let behavior = {
            let mut state = self.0.lock().unwrap();
            let token = request
                .metadata()
                .get("token")
                .map(|token| token.to_str().unwrap());
            state.requests.push(format!("{name} {}", token.unwrap_or("-")));
            state.behaviors.pop_front().unwrap_or(Behavior::Respond)
        };
        match behavior {
            Behavior::Respond => Ok(Response::new(A::default())),
            Behavior::Reject(code, message) => Err(Status::new(code, message)),
            Behavior::Hang => std::future::pending().await,
        }
    }
}

#[tonic::async_trait]
impl Kv for Service {
    type RangeStreamStream = BoxStream<'static, Result<RangeStreamResponse, Status>>;

    async fn range(&self, request: Request<RangeRequest>) -> RpcResult<RangeResponse> {
        self.respond("range", &request).await
    }

    async fn range_stream(&self, _: Request<RangeRequest>) -> RpcResult<Self::RangeStreamStream> {
        Ok(Response::new(stream::empty().boxed()))
    }

    async fn put(&self, request: Request<PutRequest>) -> RpcResult<PutResponse> {
        self.respond("put", &request).await
    }

    async fn delete_range(&self, request: Request<DeleteRangeRequest>) -> RpcResult<DeleteRangeResponse> {
        self.respond("delete", &request).await
    }

    async fn txn(&self, request: Request<TxnRequest>) -> RpcResult<TxnResponse> {
        self.respond("txn", &request).await
    }

    async fn compact(&self, request: Request<CompactionRequest>) -> RpcResult<CompactionResponse> {
        self.respond("compact", &request).await
    }
}

#[tonic::async_trait]
impl Watch for Service {
    type WatchStream = BoxStream<'static, Result<WatchResponse, Status>>;

    async fn watch(&self, request: Request<Streaming<WatchRequest>>) -> RpcResult<Self::WatchStream> {
        let mut requests = request.into_inner();
        let mut early = Vec::new();
        let create = loop {
            match requests
                .message()
                .await?
                .and_then(|request| request.request_union)
            {
                Some(RequestUnion::CreateRequest(create)) => break create,
                Some(RequestUnion::ProgressRequest(_)) => early.push(report(1000)),
                _ => return Err(Status::invalid_argument("no create request")),
            }
        };
        let mut state = self.0.lock().unwrap();
        state.created.push(create);
        let script = state.watches.pop_front().expect("a script for the watch");
        early.retain(|_| state.reports_prematurely);
        let responses = stream::iter(early.into_iter().chain(script.responses).map(Ok));
        let state = self.0.clone();
        let reports = requests.flat_map(move |_| {
            let mut state = state.lock().unwrap();
            let answer = state.reports.pop_front().map(|revision| Ok(report(revision)));
            let breaks = answer.is_some() && state.reports.is_empty() && state.breaks_after_reports;
            stream::iter(
                answer
                    .into_iter()
                    .chain(breaks.then(|| Err(Status::unavailable("gone")))),
            )
        });
        Ok(Response::new(match script.breaks {
            true => responses
                .chain(stream::iter([Err(Status::unavailable("gone"))]))
                .boxed(),
            false => responses.chain(reports).boxed(),
        }))
    }
}

fn report(revision: i64) -> WatchResponse {
    WatchResponse {
        header: Some(ResponseHeader {
            revision,
            ..Default::default()
        }),
        watch_id: -1,
        ..Default::default()
    }
}

#[tonic::async_trait]
impl Lease for Service {
    type LeaseKeepAliveStream = BoxStream<'static, Result<LeaseKeepAliveResponse, Status>>;

    async fn lease_grant(&self, request: Request<LeaseGrantRequest>) -> RpcResult<LeaseGrantResponse> {
        self.respond("grant", &request).await
    }

    async fn lease_revoke(&self, request: Request<LeaseRevokeRequest>) -> RpcResult<LeaseRevokeResponse> {
        self.respond("revoke", &request).await
    }

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> RpcResult<Self::LeaseKeepAliveStream> {
        let state = self.0.clone();
        match state.lock().unwrap().renewals.pop_front() {
            Some(Behavior::Reject(code, message)) => {
                return Ok(Response::new(
                    stream::iter([Err(Status::new(code, message))]).boxed(),
                ));
            }
            Some(Behavior::Hang) => return Ok(Response::new(stream::pending().boxed())),
            Some(Behavior::Respond) | None => {}
        }
        let answers = request.into_inner().map(move |request| {
            let id = request?.id;
            let ttl = state.lock().unwrap().ttls.pop_front().unwrap_or(0);
            Ok(LeaseKeepAliveResponse {
                header: None,
                id,
                ttl,
            })
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> RpcResult<LeaseTimeToLiveResponse> {
        self.respond("ttl", &request).await
    }

    async fn lease_leases(&self, request: Request<LeaseLeasesRequest>) -> RpcResult<LeaseLeasesResponse> {
        self.respond("leases", &request).await
    }
}

macro_rules! auth {
    ($($name:ident($request:ty) -> $answer:ty;)*) => {
        #[tonic::async_trait]
        impl api::etcdserverpb::auth_server::Auth for Service {
            async fn authenticate(&self, request: Request<AuthenticateRequest>) -> RpcResult<AuthenticateResponse> {
                let mut answer: Response<AuthenticateResponse> = self.respond("authenticate", &request).await?;
                let mut state = self.0.lock().unwrap();
                state.tokens += 1;
                answer.get_mut().token = format!("token{}", state.tokens);
                Ok(answer)
            }

            $(async fn $name(&self, request: Request<$request>) -> RpcResult<$answer> {
                self.respond(stringify!($name), &request).await
            })*
        }
    };
}

auth! {
    auth_enable(AuthEnableRequest) -> AuthEnableResponse;
    auth_disable(AuthDisableRequest) -> AuthDisableResponse;
    auth_status(AuthStatusRequest) -> AuthStatusResponse;
    user_add(AuthUserAddRequest) -> AuthUserAddResponse;
    user_get(AuthUserGetRequest) -> AuthUserGetResponse;
    user_list(AuthUserListRequest) -> AuthUserListResponse;
    user_delete(AuthUserDeleteRequest) -> AuthUserDeleteResponse;
    user_change_password(AuthUserChangePasswordRequest) -> AuthUserChangePasswordResponse;
    user_grant_role(AuthUserGrantRoleRequest) -> AuthUserGrantRoleResponse;
    user_revoke_role(AuthUserRevokeRoleRequest) -> AuthUserRevokeRoleResponse;
    role_add(AuthRoleAddRequest) -> AuthRoleAddResponse;
    role_get(AuthRoleGetRequest) -> AuthRoleGetResponse;
    role_list(AuthRoleListRequest) -> AuthRoleListResponse;
    role_delete(AuthRoleDeleteRequest) -> AuthRoleDeleteResponse;
    role_grant_permission(AuthRoleGrantPermissionRequest) -> AuthRoleGrantPermissionResponse;
    role_revoke_permission(AuthRoleRevokePermissionRequest) -> AuthRoleRevokePermissionResponse;
}
