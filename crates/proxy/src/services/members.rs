//! The member list that clients see: the proxies. Each one registers itself in the cluster under `--resolver-prefix`, with
//! the keys and values of etcd's proxy, so that both kinds find each other.

use crate::call::unary::Call;
use crate::proxy::Proxy;
use crate::upstream::Retry;
use api::etcdserverpb::cluster_client::ClusterClient;
use model::pb::etcdserverpb::{
    Member, MemberListRequest, MemberListResponse, PutRequest, RangeRequest, WatchCreateRequest,
};
use model::pb::mvccpb::KeyValue;
use model::pb::mvccpb::event::EventType;
use parking_lot::Mutex;
use rpc_client::{Session, kv};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;
use tonic::transport::Channel;
use tracing::{info, warn};

/// Pause before a failed registration or watch is repeated, as in etcd.
const PAUSE: Duration = Duration::from_secs(1);

/// Registration of a proxy.
#[derive(Clone, Debug, Default)]
pub(crate) struct Registration {
    /// Address for clients; empty to show them the members of the cluster.
    pub(crate) advertised: String,
    /// Prefix of the keys that all proxies share; empty without registration.
    pub(crate) prefix: String,
    /// Time to live of the key, in seconds.
    pub(crate) ttl: i64,
}

/// The registered proxies.
#[derive(Default)]
pub(crate) struct Members {
    by_key: Mutex<BTreeMap<Vec<u8>, Member>>,
}

/// Handles a request for the member list.
pub(crate) async fn list(call: Arc<Call>, request: MemberListRequest) -> Result<MemberListResponse, Status> {
    let proxy = &*call.proxy;
    let registration = &proxy.registration;
    if registration.advertised.is_empty() {
        return call.send(&request, Retry::Idempotent).await;
    }
    let mut members: Vec<Member> = proxy.members.by_key.lock().values().cloned().collect();
    if members.is_empty() {
        members.push(Member {
            name: host_name(),
            client_urls: vec![registration.advertised.clone()],
            ..Member::default()
        });
    }
    Ok(MemberListResponse {
        header: None,
        members,
    })
}

/// Keeps this proxy registered. Never returns.
pub(crate) async fn register(proxy: Arc<Proxy>) {
    loop {
        match register_once(&proxy).await {
            Ok(()) => warn!("session expired; possible network partition or server restart"),
            Err(error) => warn!(%error, "failed to create a session"),
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Registers this proxy, and waits until the lease expires.
async fn register_once(proxy: &Proxy) -> rpc_client::Result<()> {
    let Registration {
        advertised,
        prefix,
        ttl,
    } = &proxy.registration;
    let client = proxy.upstream.client().await?;
    let session = Session::begin(&client, *ttl).await?;
    let metadata = json!({ "name": host_name() }).to_string();
    let value = json!({ "Op": 0, "Addr": advertised, "Metadata": metadata }).to_string();
    let request = PutRequest {
        key: proxy.namespace.add(format!("{prefix}/{advertised}").as_bytes()),
        value: value.into(),
        lease: session.lease(),
        ..PutRequest::default()
    };
    client.put(request).await?;
    info!(addr = advertised, ttl, "registered session with lease");
    session.expired().await;
    Ok(())
}

/// Keeps the list of registered proxies up to date. Never returns.
pub(crate) async fn follow(proxy: Arc<Proxy>) {
    loop {
        let Err(error) = follow_once(&proxy).await;
        warn!(%error, "failed to watch the registered proxies");
        tokio::time::sleep(PAUSE).await;
    }
}

async fn follow_once(proxy: &Proxy) -> rpc_client::Result<Infallible> {
    let client = proxy.upstream.client().await?;
    let key = proxy
        .namespace
        .add(format!("{}/", proxy.registration.prefix).as_bytes());
    let range_end = kv::prefix_end(&key);
    let request = RangeRequest {
        key: key.clone(),
        range_end: range_end.clone(),
        ..RangeRequest::default()
    };
    let response = client.range(request).await?;
    let found = kv::key_values(&response.kvs)?;
    let found = found.iter().filter_map(|kv| Some((kv.key.to_vec(), member(kv)?)));
    *proxy.members.by_key.lock() = found.collect();
    let mut watcher = client.watch(WatchCreateRequest {
        key,
        range_end,
        start_revision: response.header.map_or(0, |header| header.revision) + 1,
        ..WatchCreateRequest::default()
    });
    loop {
        for event in &watcher.next().await?.events {
            let event = kv::event(event)?;
            let key = event.kv.key.to_vec();
            let member = member(&event.kv).filter(|_| event.kind == EventType::Put);
            let mut members = proxy.members.by_key.lock();
            match member {
                Some(member) => members.insert(key, member),
                None => members.remove(&key),
            };
        }
    }
}

/// Decodes a registration. `None` if it is not one.
fn member(kv: &KeyValue) -> Option<Member> {
    let value: Value = serde_json::from_slice(&kv.value).ok()?;
    let metadata: Value = serde_json::from_str(value["Metadata"].as_str()?).ok()?;
    Some(Member {
        name: metadata["name"].as_str()?.to_owned(),
        client_urls: vec![value["Addr"].as_str()?.to_owned()],
        ..Member::default()
    })
}

/// Replaces the endpoints with the client URLs of the cluster's members, each time after this interval. Never returns.
pub(crate) async fn sync_endpoints(proxy: Arc<Proxy>, interval: Duration) {
    loop {
        tokio::time::sleep(interval).await;
        let call = |channel: Channel| async {
            let request = MemberListRequest { linearizable: true };
            Ok(ClusterClient::new(channel)
                .member_list(request)
                .await?
                .into_inner())
        };
        let response: Result<MemberListResponse, Status> = proxy.upstream.call(Retry::Idempotent, call).await;
        let result = response.map_err(|error| error.to_string()).and_then(|response| {
            let members = response.members.into_iter();
            // A member without a name has not started yet.
            let ready = members.filter(|member| !member.name.is_empty() && !member.is_learner);
            let mut endpoints: Vec<String> = ready.flat_map(|member| member.client_urls).collect();
            // A member may also advertise a plain URL, which must not replace the configured TLS.
            let options = proxy.upstream.options();
            if !options
                .endpoints
                .iter()
                .any(|endpoint| options.lacks_tls(endpoint))
            {
                endpoints.retain(|endpoint| !options.lacks_tls(endpoint));
            }
            let changed = proxy.upstream.set_endpoints(&endpoints);
            changed
                .map(|changed| changed.then_some(endpoints))
                .map_err(|error| error.to_string())
        });
        match result {
            Ok(Some(endpoints)) => info!(?endpoints, "updated the endpoints of the cluster"),
            Ok(None) => {}
            Err(error) => warn!(error, "Auto sync endpoints failed."),
        }
    }
}

fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}
