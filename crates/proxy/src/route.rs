//! The way of a gRPC call to its handler. The table of methods decides what a namespace does with it.

use crate::call::forward;
use crate::call::metrics::counted;
use crate::call::unary::{self, Call, serve_decoded};
use crate::keep_alives;
use crate::proxy::Proxy;
use crate::services::{kv, leases, members, queues};
use crate::upstream::Lane;
use api::methods::{Cache, Kind, Namespace, Rpc};
use http::{Request, Response};
use model::KeyRange;
use std::sync::Arc;
use tonic::Status;
use tonic::body::Body;
use tracing::info;

/// Handles a gRPC call, counts it, and logs it if the options ask for it.
pub(crate) async fn call(proxy: Arc<Proxy>, request: Request<Body>) -> Response<Body> {
    if proxy.log_calls {
        info!(method = request.uri().path(), "received a gRPC call");
    }
    match Rpc::find(request.uri().path()) {
        Ok(method) => {
            let end = proxy.methods.begin(method);
            let clears_cache = method.rules().cache == Cache::Cleared;
            let ranges = Vec::from_iter(clears_cache.then(KeyRange::all));
            let _written = kv::Written::new(&proxy, ranges);
            counted(route(Arc::clone(&proxy), method, request).await, end)
        }
        // A newer member may know the method, but the proxy cannot know its keys.
        Err(_) if proxy.namespace.is_empty() => respond(forward::bidi_stream(&proxy, request).await),
        Err(unknown) => Status::unimplemented(unknown.0).into_http(),
    }
}

async fn route(proxy: Arc<Proxy>, method: Rpc, request: Request<Body>) -> Response<Body> {
    match method {
        Rpc::Range => serve_decoded(proxy, method, request, kv::range).await,
        Rpc::Put => serve_decoded(proxy, method, request, kv::put).await,
        Rpc::DeleteRange => serve_decoded(proxy, method, request, kv::delete_range).await,
        Rpc::Txn => serve_decoded(proxy, method, request, kv::txn).await,
        Rpc::Watch => Arc::clone(&proxy.watches).serve(request),
        Rpc::LeaseKeepAlive => respond(keep_alives::serve(proxy, request).await),
        Rpc::MemberList => serve_decoded(proxy, method, request, members::list).await,
        _ if proxy.namespace.is_empty() => forward(proxy, method, request).await,
        Rpc::LeaseTimeToLive => serve_decoded(proxy, method, request, leases::time_to_live).await,
        Rpc::LeaseRevoke => serve_decoded(proxy, method, request, leases::revoke).await,
        Rpc::Lock => serve_decoded(proxy, method, request, queues::lock).await,
        Rpc::Unlock => serve_decoded(proxy, method, request, queues::unlock).await,
        Rpc::Campaign => serve_decoded(proxy, method, request, queues::campaign).await,
        Rpc::Proclaim => serve_decoded(proxy, method, request, queues::proclaim).await,
        Rpc::Leader => serve_decoded(proxy, method, request, queues::leader).await,
        Rpc::Resign => serve_decoded(proxy, method, request, queues::resign).await,
        Rpc::Observe => respond(queues::observe(&proxy, request).await),
        _ => match method.rules().namespace {
            Namespace::NoKeys | Namespace::FullNames => forward(proxy, method, request).await,
            // A method that needs the prefix and has no handler above must not pass without it.
            Namespace::Prefixed | Namespace::Refused => {
                let name = method.name();
                Status::unimplemented(format!(
                    "{name} is not supported by the gRPC proxy with a namespace, because it could reach keys \
                     outside it; send it to a member"
                ))
                .into_http()
            }
        },
    }
}

/// Passes on a call without decoding its messages.
async fn forward(proxy: Arc<Proxy>, method: Rpc, request: Request<Body>) -> Response<Body> {
    let lane = match method.kind() {
        Kind::Unary => return Box::pin(unary::serve(proxy, method, request, Call::forward)).await,
        Kind::BidiStream => return respond(forward::bidi_stream(&proxy, request).await),
        Kind::ServerStream => Lane::Bulk,
        Kind::Subscription => Lane::Relayed,
    };
    respond(forward::server_stream(&proxy, lane, request, Ok).await)
}

fn respond(result: Result<Response<Body>, Status>) -> Response<Body> {
    result.unwrap_or_else(Status::into_http)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Connections, Options};
    use api::methods::RpcService;
    use std::time::Duration;
    use tonic::Code;

    /// Fault: a method shows keys of other namespaces, or one that the table allows has no handler.
    #[tokio::test]
    async fn methods_with_keys_have_a_handler_or_are_refused() {
        let member = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let proxy = Proxy::new(Options {
            cluster: rpc_client::Options {
                endpoints: vec![member.local_addr().unwrap().to_string()],
                ..rpc_client::Options::default()
            },
            sync_interval: Duration::ZERO,
            namespace: "team/".into(),
            registration: Default::default(),
            connections: Connections {
                streams_max: u32::MAX,
                ping_interval: Duration::ZERO,
                ping_timeout: Duration::ZERO,
            },
            log_calls: false,
            ordered_reads: false,
            registry: Default::default(),
        })
        .unwrap();
        // Without a message, a handler fails before it uses the member.
        let is_refused = async |path: &str| {
            let response = call(proxy.clone(), Request::post(path).body(Body::empty()).unwrap()).await;
            Status::from_header_map(response.headers())
                .is_some_and(|status| status.code() == Code::Unimplemented)
        };
        for method in Rpc::ALL {
            let rules = method.rules();
            match rules.namespace {
                Namespace::Prefixed => assert!(!is_refused(&method.path()).await, "{method:?}"),
                Namespace::Refused => assert!(is_refused(&method.path()).await, "{method:?}"),
                Namespace::NoKeys => {
                    assert_eq!(rules.keys, api::methods::Keys::None, "{method:?}");
                    // These services act on the store, even where a request names no key.
                    let may_use_store = matches!(method.service(), RpcService::Kv | RpcService::Maintenance);
                    let harmless = [
                        Rpc::Alarm,
                        Rpc::Status,
                        Rpc::Defragment,
                        Rpc::MoveLeader,
                        Rpc::Downgrade,
                    ];
                    assert!(!may_use_store || harmless.contains(method), "{method:?}");
                }
                Namespace::FullNames => assert!(
                    matches!(
                        method,
                        Rpc::RoleGet | Rpc::RoleGrantPermission | Rpc::RoleRevokePermission
                    ),
                    "{method:?}"
                ),
            }
        }
        assert!(is_refused("/etcdserverpb.KV/Future").await);
    }
}
