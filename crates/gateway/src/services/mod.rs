//! gRPC handlers. Each translates a request to calls of the node, and the result to a response.

pub(crate) mod auth;
mod cluster;
mod console;
mod election;
mod health;
mod keep_alives;
mod kv;
mod lease;
mod lists;
mod lock;
mod maintenance;
mod queue;
mod queue_call;
mod queue_events;
mod range_stream;
mod rehearsal;
mod renewal_queue;

mod snapshot;
mod watch;
mod watch_memory;
mod watch_permissions;

pub(crate) use self::console::observations_for_peer;
pub(crate) use kv::{reads_one_key, returns_many_values, returns_values, unexpected_response};
pub(crate) use snapshot::SNAPSHOTS_MAX;

use crate::messages::grpc_body::GrpcBody;
use crate::messages::large_txns::LARGE_TXNS;
use crate::messages::request_body::RequestBody;
use crate::messages::{responses, unary};
use crate::shared::Shared;
use api::etcdserverpb::auth_server::Auth as _;
use api::etcdserverpb::cluster_server::Cluster as _;
use api::etcdserverpb::kv_server::{Kv as _, KvServer};
use api::etcdserverpb::lease_server::Lease as _;
use api::etcdserverpb::maintenance_server::{Maintenance as _, MaintenanceServer};
use api::methods::Rpc;
use api::quorate::attribution::v1::attribution_server::Attribution as _;
use api::quorate::console::v1::console_server::{Console as _, ConsoleServer};
use api::quorate::sites::v1::sites_server::Sites as _;
use api::v3electionpb::election_server::Election as _;
use api::v3lockpb::lock_server::Lock as _;
use http::{Request, Response};
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use tonic::body::Body;
use tonic_health::pb::health_server::Health as _;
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

/// Handles a call whose stream of responses can be idle for ever.
macro_rules! subscription {
    ($service:expr, $request:ident, $method:ident) => {{
        let service = Arc::clone(&$service);
        Box::pin(async move {
            match unary::read($request) {
                Ok((request, _charge)) => responses::write(service.$method(request).await),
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
    pub(crate) fn new(shared: &Arc<Shared>) -> Services {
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

    fn call_txn(&self, mut request: Request<RequestBody>) -> ResponseFuture {
        let (kv, charge) = (Arc::clone(&self.kv), request.body_mut().take_charge());
        let handling = async move {
            let turn = LARGE_TXNS.turn(request.body().received_message());
            let turn = turn.await;
            if turn.is_some() {
                request.body().describe();
            }
            metered!(kv, request, handle_txn).await
        };
        match charge {
            Some(charge) => Box::pin(charge.hold_during(handling)),
            None => Box::pin(handling),
        }
    }

    /// Passes the charge for the request to the handler, which ends it before the candidate waits.
    fn call_campaign(&self, mut request: Request<RequestBody>) -> ResponseFuture {
        if let Some(charge) = request.body_mut().take_charge() {
            request.extensions_mut().insert(Arc::new(charge));
        }
        unary!(self.election, request, campaign)
    }

    /// Handles a call that has passed the checks.
    pub(crate) fn call(&self, method: Rpc, request: Request<RequestBody>) -> ResponseFuture {
        match method {
            Rpc::Range => metered!(self.kv, request, handle_range),
            Rpc::Put => metered!(self.kv, request, handle_put),
            Rpc::Txn => self.call_txn(request),
            Rpc::DeleteRange => metered!(self.kv, request, handle_delete_range),
            Rpc::Compact => unary!(self.kv, request, compact),
            Rpc::RangeStream => streaming!(self.kv, request, KvServer),
            Rpc::Watch => Box::pin(std::future::ready(self.watch.handle(request))),
            Rpc::LeaseKeepAlive => Box::pin(Arc::clone(&self.lease).handle_keep_alive(request)),
            Rpc::LeaseGrant => unary!(self.lease, request, lease_grant),
            Rpc::LeaseRevoke => unary!(self.lease, request, lease_revoke),
            Rpc::LeaseTimeToLive => unary!(self.lease, request, lease_time_to_live),
            Rpc::LeaseLeases => unary!(self.lease, request, lease_leases),
            Rpc::MemberAdd => unary!(self.cluster, request, member_add),
            Rpc::MemberRemove => unary!(self.cluster, request, member_remove),
            Rpc::MemberUpdate => unary!(self.cluster, request, member_update),
            Rpc::MemberList => unary!(self.cluster, request, member_list),
            Rpc::MemberPromote => unary!(self.cluster, request, member_promote),
            Rpc::Alarm => unary!(self.maintenance, request, alarm),
            Rpc::Status => unary!(self.maintenance, request, status),
            Rpc::Defragment => unary!(self.maintenance, request, defragment),
            Rpc::Hash => unary!(self.maintenance, request, hash),
            Rpc::HashKv => unary!(self.maintenance, request, hash_kv),
            Rpc::Snapshot => streaming!(self.maintenance, request, MaintenanceServer),
            Rpc::MoveLeader => unary!(self.maintenance, request, move_leader),
            Rpc::Downgrade => unary!(self.maintenance, request, downgrade),
            Rpc::AuthEnable => unary!(self.auth, request, auth_enable),
            Rpc::AuthDisable => unary!(self.auth, request, auth_disable),
            Rpc::AuthStatus => unary!(self.auth, request, auth_status),
            Rpc::Authenticate => unary!(self.auth, request, authenticate),
            Rpc::UserAdd => unary!(self.auth, request, user_add),
            Rpc::UserGet => unary!(self.auth, request, user_get),
            Rpc::UserList => unary!(self.auth, request, user_list),
            Rpc::UserDelete => unary!(self.auth, request, user_delete),
            Rpc::UserChangePassword => unary!(self.auth, request, user_change_password),
            Rpc::UserGrantRole => unary!(self.auth, request, user_grant_role),
            Rpc::UserRevokeRole => unary!(self.auth, request, user_revoke_role),
            Rpc::RoleAdd => unary!(self.auth, request, role_add),
            Rpc::RoleGet => unary!(self.auth, request, role_get),
            Rpc::RoleList => unary!(self.auth, request, role_list),
            Rpc::RoleDelete => unary!(self.auth, request, role_delete),
            Rpc::RoleGrantPermission => unary!(self.auth, request, role_grant_permission),
            Rpc::RoleRevokePermission => unary!(self.auth, request, role_revoke_permission),
            Rpc::Lock => unary!(self.lock, request, lock),
            Rpc::Unlock => unary!(self.lock, request, unlock),
            Rpc::Campaign => self.call_campaign(request),
            Rpc::Proclaim => unary!(self.election, request, proclaim),
            Rpc::Leader => unary!(self.election, request, leader),
            Rpc::Observe => subscription!(self.election, request, observe),
            Rpc::Resign => unary!(self.election, request, resign),
            Rpc::ConsoleOverview => unary!(self.console, request, overview),
            Rpc::ConsoleTree => unary!(self.console, request, tree),
            Rpc::ConsoleValue => unary!(self.console, request, value),
            Rpc::ConsoleSearch | Rpc::ConsoleHistory | Rpc::ConsoleDiff => {
                streaming!(self.console, request, ConsoleServer)
            }
            Rpc::ConsoleLocks => unary!(self.console, request, locks),
            Rpc::ConsoleSlowRequests => unary!(self.console, request, slow_requests),
            Rpc::Authors => unary!(self.console, request, authors),
            Rpc::Owners => unary!(self.console, request, owners),
            Rpc::LeasedKeys => unary!(self.console, request, leased_keys),
            Rpc::Load => unary!(self.console, request, load),
            Rpc::Sizes => unary!(self.console, request, sizes),
            Rpc::Watchers => unary!(self.console, request, watchers),
            Rpc::PreviewImport => unary!(self.console, request, preview_import),
            Rpc::PreviewRollback => unary!(self.console, request, preview_rollback),
            Rpc::DescribeChange => unary!(self.console, request, describe_change),
            Rpc::SiteState => unary!(self.sites, request, state),
            Rpc::SiteSwitch => unary!(self.sites, request, switch),
            Rpc::SitePromote => unary!(self.sites, request, promote),
            Rpc::HealthCheck => unary!(self.health, request, check),
            Rpc::HealthList => unary!(self.health, request, list),
            Rpc::HealthWatch => subscription!(self.health, request, watch),
            Rpc::Reflect => self.reflect(0, request),
            Rpc::ReflectAlpha => self.reflect(1, request),
        }
    }

    fn reflect(&self, version: usize, request: Request<RequestBody>) -> ResponseFuture {
        match &*REFLECTION {
            Some(services) => streaming(services[version].clone(), request),
            None => Box::pin(async { unary::error_response(tonic::Status::unimplemented("no descriptors")) }),
        }
    }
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
