//! gRPC handlers. Each translates a request to calls of the node, and the result to a response.

mod auth;
mod cluster;
mod console;
mod election;
mod health;
mod keep_alives;
mod kv;
mod lease;
mod lock;
mod maintenance;
mod queue;
mod queue_events;
mod range_stream;

mod snapshot;
mod watch;
mod watch_memory;
mod watch_permissions;

#[cfg(feature = "console")]
pub(crate) use self::console::QueryThread;
pub(crate) use self::console::{Recording, member_status, observations_for_peer};
pub(crate) use cluster::SiteCall;
pub(crate) use kv::{reads_one_key, returns_many_values, returns_values, unexpected_response};
pub(crate) use snapshot::SNAPSHOTS_MAX;

use crate::messages::grpc_body::GrpcBody;
use crate::messages::large_txns::LARGE_TXNS;
use crate::messages::request_body::RequestBody;
use crate::messages::unary;
use crate::shared::Shared;
use api::attribution::AttributionCall;
use api::etcdserverpb::auth_server::Auth as _;
use api::etcdserverpb::cluster_server::Cluster as _;
use api::etcdserverpb::kv_server::{Kv as _, KvServer};
use api::etcdserverpb::lease_server::Lease as _;
use api::etcdserverpb::maintenance_server::{Maintenance as _, MaintenanceServer};
use api::methods::Method;
use api::quorate::attribution::v1::attribution_server::Attribution as _;
use api::quorate::console::v1::console_server::{Console as _, ConsoleServer};
use api::quorate::sites::v1::sites_server::Sites as _;
use api::v3electionpb::election_server::{Election as _, ElectionServer};
use api::v3lockpb::lock_server::Lock as _;
use http::{Request, Response};
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use tonic::body::Body;
use tonic_health::pb::health_server::{Health as _, HealthServer};
use tower::Service;
use tower::util::BoxCloneSyncService;

/// Future of a handler's response.
pub(crate) type ResponseFuture = Pin<Box<dyn Future<Output = Response<GrpcBody>> + Send>>;

/// All services. Each RPC thread has its own instance, so that threads do not share reference counts.
pub(crate) struct Services {
    kv: Arc<kv::Kv>,
    watch: Arc<watch::Watch>,
    lease: Arc<lease::Lease>,
    cluster: Arc<cluster::Cluster>,
    maintenance: Arc<maintenance::Maintenance>,
    auth: Arc<auth::Auth>,
    lock: Arc<lock::Lock>,
    election: Arc<election::Election>,
    console: Arc<console::Console>,
    sites: Arc<cluster::Sites>,
    health: Arc<health::Health>,
}

type Reflection = BoxCloneSyncService<Request<RequestBody>, Response<Body>, Infallible>;

/// Versions 1 and 1alpha. They take a megabyte, and few clients use them.
static REFLECTION: LazyLock<Option<[Reflection; 2]>> = LazyLock::new(reflection);

/// Handles a unary call.
macro_rules! unary {
    ($service:expr, $request:ident, $method:ident) => {{
        let service = Arc::clone(&$service);
        Box::pin(async move {
            match unary::read($request) {
                Ok((request, _charge)) => unary::write(service.$method(request).await),
                Err(status) => unary::error_response(status),
            }
        })
    }};
}

/// Handles a unary call, such as a query of the console, whose handler needs the account of the connection.
macro_rules! query {
    ($service:expr, $request:ident, $method:ident) => {{
        let request = with_memory($request);
        unary!($service, request, $method)
    }};
}

/// Handles a unary call whose values are charged while they are read from the store.
macro_rules! metered {
    ($service:expr, $request:ident, $method:ident) => {{
        let service = Arc::clone(&$service);
        let memory = Arc::clone($request.body().memory());
        Box::pin(async move {
            match unary::read($request) {
                Ok((request, _charge)) => service.$method(request, &memory).await,
                Err(status) => unary::error_response(status),
            }
        })
    }};
}

/// Handles any other call with tonic. The request body enforces the size limit, with grpc-go's message.
macro_rules! streaming {
    ($service:expr, $request:expr, $server:ident) => {
        streaming(
            $server::from_arc(Arc::clone(&$service)).max_decoding_message_size(usize::MAX),
            $request,
        )
    };
}

impl Services {
    pub fn new(shared: &Arc<Shared>) -> Services {
        let shared = || Arc::clone(shared);
        Services {
            kv: Arc::new(kv::Kv(shared())),
            watch: Arc::new(watch::Watch(shared())),
            lease: Arc::new(lease::Lease(shared())),
            cluster: Arc::new(cluster::Cluster(shared())),
            maintenance: Arc::new(maintenance::Maintenance(shared())),
            auth: Arc::new(auth::Auth(shared())),
            lock: Arc::new(lock::Lock(shared())),
            election: Arc::new(election::Election(shared())),
            console: Arc::new(console::Console(shared())),
            sites: Arc::new(cluster::Sites(shared())),
            health: Arc::new(health::Health(shared())),
        }
    }

    fn call_txn(&self, request: Request<RequestBody>) -> ResponseFuture {
        let kv = Arc::clone(&self.kv);
        Box::pin(async move {
            let turn = LARGE_TXNS.turn(request.body().received_message());
            let _turn = turn.await;
            metered!(kv, request, handle_txn).await
        })
    }

    /// Passes the charge for the request to the handler, which ends it before the candidate waits.
    fn call_campaign(&self, mut request: Request<RequestBody>) -> ResponseFuture {
        if let Some(charge) = request.body_mut().take_charge() {
            request.extensions_mut().insert(Arc::new(charge));
        }
        query!(self.election, request, campaign)
    }

    /// Handles a call that has passed the checks.
    pub fn call(&self, method: Method, request: Request<RequestBody>) -> ResponseFuture {
        match SiteCall::find(request.uri().path()) {
            Some(SiteCall::State) => return unary!(self.sites, request, state),
            Some(SiteCall::Switch) => return unary!(self.sites, request, switch),
            Some(SiteCall::Promote) => return unary!(self.sites, request, promote),
            None => {}
        }
        if let Some(call) = AttributionCall::find(request.uri().path()) {
            return self.call_attribution(call, request);
        }
        match method {
            Method::Range => metered!(self.kv, request, handle_range),
            Method::Put => metered!(self.kv, request, handle_put),
            Method::Txn => self.call_txn(request),
            Method::DeleteRange => metered!(self.kv, request, handle_delete_range),
            Method::Compact => unary!(self.kv, request, compact),
            Method::RangeStream => streaming!(self.kv, with_memory(request), KvServer),
            Method::Watch => Box::pin(std::future::ready(self.watch.handle(request))),
            Method::LeaseKeepAlive => {
                Box::pin(Arc::clone(&self.lease).handle_keep_alive(with_memory(request)))
            }
            Method::LeaseGrant => unary!(self.lease, request, lease_grant),
            Method::LeaseRevoke => unary!(self.lease, request, lease_revoke),
            Method::LeaseTimeToLive => unary!(self.lease, request, lease_time_to_live),
            Method::LeaseLeases => unary!(self.lease, request, lease_leases),
            Method::MemberAdd => unary!(self.cluster, request, member_add),
            Method::MemberRemove => unary!(self.cluster, request, member_remove),
            Method::MemberUpdate => unary!(self.cluster, request, member_update),
            Method::MemberList => unary!(self.cluster, request, member_list),
            Method::MemberPromote => unary!(self.cluster, request, member_promote),
            Method::Alarm => unary!(self.maintenance, request, alarm),
            Method::Status => unary!(self.maintenance, request, status),
            Method::Defragment => unary!(self.maintenance, request, defragment),
            Method::Hash => unary!(self.maintenance, request, hash),
            Method::HashKv => unary!(self.maintenance, request, hash_kv),
            Method::Snapshot => streaming!(self.maintenance, request, MaintenanceServer),
            Method::MoveLeader => unary!(self.maintenance, request, move_leader),
            Method::Downgrade => unary!(self.maintenance, request, downgrade),
            Method::AuthEnable => unary!(self.auth, request, auth_enable),
            Method::AuthDisable => unary!(self.auth, request, auth_disable),
            Method::AuthStatus => unary!(self.auth, request, auth_status),
            Method::Authenticate => {
                let mut request = request;
                let client = auth::ClientAddress(request.body().memory().client());
                request.extensions_mut().insert(client);
                unary!(self.auth, request, authenticate)
            }
            Method::UserAdd => unary!(self.auth, request, user_add),
            Method::UserGet => unary!(self.auth, request, user_get),
            Method::UserList => unary!(self.auth, request, user_list),
            Method::UserDelete => unary!(self.auth, request, user_delete),
            Method::UserChangePassword => unary!(self.auth, request, user_change_password),
            Method::UserGrantRole => unary!(self.auth, request, user_grant_role),
            Method::UserRevokeRole => unary!(self.auth, request, user_revoke_role),
            Method::RoleAdd => unary!(self.auth, request, role_add),
            Method::RoleGet => unary!(self.auth, request, role_get),
            Method::RoleList => unary!(self.auth, request, role_list),
            Method::RoleDelete => unary!(self.auth, request, role_delete),
            Method::RoleGrantPermission => unary!(self.auth, request, role_grant_permission),
            Method::RoleRevokePermission => unary!(self.auth, request, role_revoke_permission),
            Method::Lock => query!(self.lock, request, lock),
            Method::Unlock => unary!(self.lock, request, unlock),
            Method::Campaign => self.call_campaign(request),
            Method::Proclaim => unary!(self.election, request, proclaim),
            Method::Leader => query!(self.election, request, leader),
            Method::Observe => streaming!(self.election, with_memory(request), ElectionServer),
            Method::Resign => unary!(self.election, request, resign),
            Method::ConsoleOverview => Box::pin(Arc::clone(&self.console).handle_overview(request)),
            Method::ConsoleTree => query!(self.console, request, tree),
            Method::ConsoleValue => query!(self.console, request, value),
            Method::ConsoleSearch | Method::ConsoleHistory | Method::ConsoleDiff => {
                streaming!(self.console, with_memory(request), ConsoleServer)
            }
            Method::ConsoleLocks => query!(self.console, request, locks),
            Method::ConsoleSlowRequests => unary!(self.console, request, slow_requests),
            Method::HealthCheck => unary!(self.health, request, check),
            Method::HealthList => unary!(self.health, request, list),
            Method::HealthWatch => streaming!(self.health, request, HealthServer),
            Method::Reflect => self.reflect(0, request),
            Method::ReflectAlpha => self.reflect(1, request),
        }
    }

    fn call_attribution(&self, call: AttributionCall, request: Request<RequestBody>) -> ResponseFuture {
        match call {
            AttributionCall::Authors => query!(self.console, request, authors),
            AttributionCall::Owners => query!(self.console, request, owners),
            AttributionCall::LeasedKeys => query!(self.console, request, leased_keys),
            AttributionCall::Load => query!(self.console, request, load),
            AttributionCall::Sizes => query!(self.console, request, sizes),
        }
    }

    fn reflect(&self, version: usize, request: Request<RequestBody>) -> ResponseFuture {
        match &*REFLECTION {
            Some(services) => streaming(services[version].clone(), request),
            None => Box::pin(async { unary::error_response(tonic::Status::unimplemented("no descriptors")) }),
        }
    }
}

/// Adds the account of the connection to a request whose handler charges its responses.
fn with_memory(mut request: Request<RequestBody>) -> Request<RequestBody> {
    let memory = Arc::clone(request.body().memory());
    request.extensions_mut().insert(memory);
    request
}

fn streaming<S>(mut server: S, request: Request<RequestBody>) -> ResponseFuture
where
    S: Service<Request<RequestBody>, Response = Response<Body>, Error = Infallible>,
    S::Future: Send + 'static,
{
    let response = server.call(request);
    Box::pin(async move {
        match response.await {
            Ok(response) => response.map(GrpcBody::Stream),
            Err(never) => match never {},
        }
    })
}

/// Creates the reflection services. The descriptors are compiled into the program. If they were invalid, only
/// reflection would be unavailable.
fn reflection() -> Option<[Reflection; 2]> {
    let builder = || {
        tonic_reflection::server::Builder::configure()
            .register_encoded_file_descriptor_set(api::DESCRIPTORS)
            .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
    };
    let v1 = builder().build_v1().ok()?;
    let v1alpha = builder().build_v1alpha().ok()?;
    Some([BoxCloneSyncService::new(v1), BoxCloneSyncService::new(v1alpha)])
}
