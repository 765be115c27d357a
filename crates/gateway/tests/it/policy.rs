//! Authorization: calls every RPC of the descriptors with every kind of caller and compares the results with one table.
//!
//! That table is a second opinion on the table of methods, so it must not be derived from it. An RPC without a row has to
//! accept only root.

use crate::support::{Server, enable_auth, within};
use bytes::{Buf, BufMut, Bytes};
use http::uri::PathAndQuery;
use model::pb::authpb;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{self as pb, request_op};
use model::pb::quorate::attribution::v1 as attribution;
use model::pb::quorate::console::v1 as console;
use model::pb::{v3electionpb as election, v3lockpb as lock};
use prost::Message;
use std::sync::Arc;
use std::time::Duration;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::{Request, Status};

/// Callers that an RPC accepts while authentication is enabled.
enum Policy {
    /// All callers. For RPCs that do not check the token.
    Anyone,
    /// Callers without a token or with a valid one.
    ValidTokenOrNone,
    /// All authenticated users, regardless of their roles.
    Users,
    /// Users with the role root.
    Root,
    /// Users whose roles cover the keys. `own` has requests for ada's keys, `others` requests that also touch other
    /// keys.
    Keys { own: Vec<Vec<u8>>, others: Vec<Vec<u8>> },
}

use Policy::{Anyone, Root, Users, ValidTokenOrNone};

/// An RPC, its policy, and a request that does no harm if it is accepted.
type Row<Path = String> = (Path, Policy, Vec<u8>);

/// Leases attached to a key of ada's (`own`) and to another key (`other`).
struct Leases {
    own: i64,
    other: i64,
    /// Without keys at first. A permitted caller attaches another user's key, so ada must not need this lease in other
    /// rows.
    free: i64,
}

fn range(key: &str, end: &str) -> pb::RangeRequest {
    pb::RangeRequest {
        key: key.to_owned().into(),
        range_end: end.to_owned().into(),
        ..Default::default()
    }
}

fn put(key: &str, lease: i64, prev_kv: bool) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_owned().into(),
        value: "v".into(),
        lease,
        prev_kv,
        ..Default::default()
    }
}

fn delete(key: &str, end: &str) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest {
        key: key.to_owned().into(),
        range_end: end.to_owned().into(),
        prev_kv: true,
    }
}

fn op(request: request_op::Request) -> pb::RequestOp {
    pb::RequestOp {
        request: Some(request),
    }
}

/// Returns a transaction with an operation nested `depth` levels deep, in the branch that is not executed.
fn nested(depth: usize, inner: request_op::Request) -> pb::TxnRequest {
    (0..=depth).fold(
        pb::TxnRequest {
            failure: vec![op(inner)],
            ..Default::default()
        },
        |txn, level| pb::TxnRequest {
            compare: vec![pb::Compare {
                key: format!("a/{level}").into(),
                ..Default::default()
            }],
            success: vec![op(request_op::Request::RequestTxn(txn))],
            ..Default::default()
        },
    )
}

fn keys<M: Message>(own: impl IntoIterator<Item = M>, others: impl IntoIterator<Item = M>) -> Policy {
    Policy::Keys {
        own: own.into_iter().map(|request| request.encode_to_vec()).collect(),
        others: others
            .into_iter()
            .map(|request| request.encode_to_vec())
            .collect(),
    }
}

fn watch(key: &str, end: &str) -> pb::WatchRequest {
    pb::WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(pb::WatchCreateRequest {
            key: key.to_owned().into(),
            range_end: end.to_owned().into(),
            ..Default::default()
        })),
    }
}

fn leader(name: &str, lease: i64) -> Option<election::LeaderKey> {
    Some(election::LeaderKey {
        name: name.to_owned().into(),
        key: format!("{name}/{lease:x}").into(),
        rev: 1,
        lease,
    })
}

fn ranges() -> Policy {
    keys(
        [range("a/1", ""), range("a/", "a0"), range("a/1", "a/9")],
        [
            range("b", ""),
            range("a/", "b"),
            range("a", "a0"),
            range("a/", "\0"),
            range("\0", "\0"),
            range("a0", ""),
        ],
    )
}

fn txns() -> Policy {
    use request_op::Request::{RequestDeleteRange, RequestPut, RequestRange};
    let each = |key: &str, end: &str| {
        [0, 1, 3].into_iter().flat_map({
            let (key, end) = (key.to_owned(), end.to_owned());
            move |depth| {
                [
                    nested(depth, RequestRange(range(&key, &end))),
                    nested(depth, RequestPut(put(&key, 0, false))),
                    nested(depth, RequestDeleteRange(delete(&key, &end))),
                ]
            }
        })
    };
    let compare = |key: &str, end: &str| pb::TxnRequest {
        compare: vec![pb::Compare {
            key: key.to_owned().into(),
            range_end: end.to_owned().into(),
            ..Default::default()
        }],
        ..Default::default()
    };
    keys(
        each("a/1", "").chain([compare("a/1", "")]),
        each("b", "")
            .chain(each("a/", "a1").filter(|txn| !format!("{txn:?}").contains("RequestPut")))
            .chain([compare("b", ""), compare("a/", "b")]),
    )
}

fn history((key, prefix): (&str, bool)) -> console::HistoryRequest {
    console::HistoryRequest {
        key: key.to_owned().into(),
        prefix,
        ..Default::default()
    }
}

fn diff(prefix: &str) -> console::DiffRequest {
    console::DiffRequest {
        prefix: prefix.to_owned().into(),
        from_revision: 1,
        ..Default::default()
    }
}

/// Returns a row for each RPC.
fn table(leases: &Leases) -> Vec<Row> {
    let listed = listed_rows(leases).into_iter();
    let mut rows = Vec::from_iter(listed.map(|(path, policy, request)| (path.to_owned(), policy, request)));
    for path in rpc_paths() {
        if rows.iter().all(|(listed, ..)| *listed != path) {
            rows.push((path, Root, Vec::new()));
        }
    }
    rows
}

/// Returns the RPCs that accept other callers than root, or that are tried with a request that is not empty.
#[rustfmt::skip]
fn listed_rows(leases: &Leases) -> Vec<Row<&'static str>> {
    let none = Vec::new;
    let user = |name: &str| pb::AuthUserGetRequest { name: name.into() }.encode_to_vec();
    let Leases { own, other, free } = *leases;
    let alarm = pb::AlarmRequest { action: 2, alarm: 1, member_id: 4711 };
    vec![
        ("/etcdserverpb.KV/Range", ranges(), none()),
        ("/etcdserverpb.KV/RangeStream", ranges(), none()),
        ("/etcdserverpb.KV/Put", keys(
            [put("a/1", 0, false), put("a/1", 0, true), put("a/1", own, false)],
            [put("b", 0, false), put("b", 0, true), put("a/1", other, false), put("a", 0, false)],
        ), none()),
        ("/etcdserverpb.KV/DeleteRange", keys(
            [delete("a/none", "")], [delete("b", ""), delete("a/", "b"), delete("a/", "\0")],
        ), none()),
        ("/etcdserverpb.KV/Txn", txns(), none()),
        ("/etcdserverpb.KV/Compact", Root, pb::CompactionRequest { revision: 1, physical: false }.encode_to_vec()),
        ("/etcdserverpb.Watch/Watch", keys(
            [watch("a/1", ""), watch("a/", "a0")], [watch("b", ""), watch("a/", "b"), watch("\0", "\0")],
        ), none()),
        ("/etcdserverpb.Lease/LeaseGrant", Users, pb::LeaseGrantRequest { ttl: 60, id: 0 }.encode_to_vec()),
        ("/etcdserverpb.Lease/LeaseRevoke", keys([], [pb::LeaseRevokeRequest { id: other }]), none()),
        ("/etcdserverpb.Lease/LeaseKeepAlive", keys(
            [pb::LeaseKeepAliveRequest { id: own }], [pb::LeaseKeepAliveRequest { id: other }],
        ), none()),
        ("/etcdserverpb.Lease/LeaseTimeToLive", keys(
            [pb::LeaseTimeToLiveRequest { id: own, keys: true }], [pb::LeaseTimeToLiveRequest { id: other, keys: true }],
        ), none()),
        ("/etcdserverpb.Lease/LeaseLeases", keys([], [pb::LeaseLeasesRequest {}]), none()),
        ("/etcdserverpb.Cluster/MemberAdd", Root,
            pb::MemberAddRequest { peer_urls: vec!["http://127.0.0.1:9".into()], is_learner: true }.encode_to_vec()),
        ("/etcdserverpb.Cluster/MemberRemove", Root, pb::MemberRemoveRequest { id: 4711 }.encode_to_vec()),
        ("/etcdserverpb.Cluster/MemberUpdate", Root,
            pb::MemberUpdateRequest { id: 4711, peer_urls: vec!["http://127.0.0.1:8".into()] }.encode_to_vec()),
        ("/etcdserverpb.Cluster/MemberPromote", Root, pb::MemberPromoteRequest { id: 4711 }.encode_to_vec()),
        ("/etcdserverpb.Cluster/MemberList", Users, pb::MemberListRequest { linearizable: true }.encode_to_vec()),
        ("/etcdserverpb.Maintenance/Alarm", Root, alarm.encode_to_vec()),
        ("/etcdserverpb.Maintenance/Status", Users, none()),
        ("/etcdserverpb.Maintenance/MoveLeader", Root, pb::MoveLeaderRequest { target_id: 4711 }.encode_to_vec()),
        ("/etcdserverpb.Maintenance/Downgrade", Root,
            pb::DowngradeRequest { action: 0, version: "3.6.0".into() }.encode_to_vec()),
        ("/etcdserverpb.Auth/AuthStatus", ValidTokenOrNone, none()),
        ("/etcdserverpb.Auth/Authenticate", Anyone,
            pb::AuthenticateRequest { name: "ada".into(), password: "ada's".into() }.encode_to_vec()),
        ("/etcdserverpb.Auth/UserAdd", Root,
            pb::AuthUserAddRequest { name: "new".into(), password: "x".into(), ..Default::default() }.encode_to_vec()),
        ("/etcdserverpb.Auth/UserGet", Root, user("root")),
        ("/etcdserverpb.Auth/UserDelete", Root,
            pb::AuthUserDeleteRequest { name: "no one".into() }.encode_to_vec()),
        ("/etcdserverpb.Auth/UserChangePassword", Root,
            pb::AuthUserChangePasswordRequest { name: "no one".into(), password: "x".into(), ..Default::default() }
                .encode_to_vec()),
        ("/etcdserverpb.Auth/UserGrantRole", Root,
            pb::AuthUserGrantRoleRequest { user: "no one".into(), role: "root".into() }.encode_to_vec()),
        ("/etcdserverpb.Auth/UserRevokeRole", Root,
            pb::AuthUserRevokeRoleRequest { name: "no one".into(), role: "root".into() }.encode_to_vec()),
        ("/etcdserverpb.Auth/RoleAdd", Root, pb::AuthRoleAddRequest { name: "new".into() }.encode_to_vec()),
        ("/etcdserverpb.Auth/RoleGet", Root, pb::AuthRoleGetRequest { role: "root".into() }.encode_to_vec()),
        ("/etcdserverpb.Auth/RoleDelete", Root, pb::AuthRoleDeleteRequest { role: "none".into() }.encode_to_vec()),
        ("/etcdserverpb.Auth/RoleGrantPermission", Root, pb::AuthRoleGrantPermissionRequest {
            name: "none".into(),
            perm: Some(authpb::Permission { perm_type: 2, key: "b".into(), range_end: Bytes::new() }),
        }.encode_to_vec()),
        ("/etcdserverpb.Auth/RoleRevokePermission", Root, pb::AuthRoleRevokePermissionRequest {
            role: "none".into(), key: "b".into(), range_end: Bytes::new(),
        }.encode_to_vec()),
        ("/v3lockpb.Lock/Lock", keys(
            [lock::LockRequest { name: "a/lock".into(), lease: own }],
            [lock::LockRequest { name: "lock".into(), lease: free }],
        ), none()),
        ("/v3lockpb.Lock/Unlock", keys(
            [lock::UnlockRequest { key: "a/none".into() }], [lock::UnlockRequest { key: "b".into() }],
        ), none()),
        ("/v3electionpb.Election/Campaign", keys(
            [election::CampaignRequest { name: "a/e".into(), lease: own, value: "v".into() }],
            [election::CampaignRequest { name: "e".into(), lease: free, value: "v".into() }],
        ), none()),
        ("/v3electionpb.Election/Proclaim", keys(
            [election::ProclaimRequest { leader: leader("a/e", own), value: "w".into() }],
            [election::ProclaimRequest { leader: leader("e", free), value: "w".into() }],
        ), none()),
        ("/v3electionpb.Election/Leader", keys(
            [election::LeaderRequest { name: "a/e".into() }], [election::LeaderRequest { name: "e".into() }],
        ), none()),
        ("/v3electionpb.Election/Observe", keys(
            [election::LeaderRequest { name: "a/e".into() }], [election::LeaderRequest { name: "e".into() }],
        ), none()),
        ("/v3electionpb.Election/Resign", keys(
            [election::ResignRequest { leader: leader("a/none", own) }],
            [election::ResignRequest { leader: leader("e", free) }],
        ), none()),
        ("/quorate.sites.v1.Sites/State", Users, none()),
        // These three leave out what the caller may not read.
        ("/quorate.attribution.v1.Attribution/Authors", Users, none()),
        ("/quorate.attribution.v1.Attribution/Owners", Users, none()),
        ("/quorate.attribution.v1.Attribution/Load", Users, none()),
        ("/quorate.attribution.v1.Attribution/LeasedKeys", keys(
            ["a/", "a", ""].map(|prefix| attribution::LeasedKeysRequest { prefix: prefix.into(), ..Default::default() }),
            ["b", "a0"].map(|prefix| attribution::LeasedKeysRequest { prefix: prefix.into(), ..Default::default() }),
        ), none()),
        ("/quorate.attribution.v1.Attribution/Sizes", keys(
            ["a/", "a", ""].map(|prefix| attribution::SizesRequest { prefix: prefix.into(), ..Default::default() }),
            ["b", "a0"].map(|prefix| attribution::SizesRequest { prefix: prefix.into(), ..Default::default() }),
        ), none()),
        ("/quorate.attribution.v1.Attribution/Watchers", keys(
            [attribution::WatchersRequest { key: "a/1".into() }],
            ["a", "b"].map(|key| attribution::WatchersRequest { key: key.into() }),
        ), none()),
        // Needs some readable keys. Each of its reads is then checked as the caller's own.
        ("/quorate.attribution.v1.Attribution/PreviewImport", Policy::Keys { own: vec![none()], others: Vec::new() }, none()),
        ("/quorate.attribution.v1.Attribution/PreviewRollback", keys(
            ["a/", "a/1"].map(|prefix| attribution::PreviewRollbackRequest { prefix: prefix.into(), delete_all: true, ..Default::default() }),
            ["a", "b"].map(|prefix| attribution::PreviewRollbackRequest { prefix: prefix.into(), delete_all: true, ..Default::default() }),
        ), none()),
        // Needs some readable keys, and says only that a change of other keys is restricted.
        ("/quorate.attribution.v1.Attribution/DescribeChange", Policy::Keys { own: vec![none()], others: Vec::new() }, none()),
        ("/quorate.console.v1.Console/Overview", Users, none()),
        ("/quorate.console.v1.Console/SlowRequests", Users, none()),
        // A prefix with some readable keys is accepted, and the response has only these.
        ("/quorate.console.v1.Console/Tree", keys(
            ["a/", "a", ""].map(|prefix| console::TreeRequest { prefix: prefix.into(), ..Default::default() }),
            ["b", "a0"].map(|prefix| console::TreeRequest { prefix: prefix.into(), ..Default::default() }),
        ), none()),
        ("/quorate.console.v1.Console/Value", keys(
            [console::ValueRequest { key: "a/1".into(), ..Default::default() }],
            ["a", "b"].map(|key| console::ValueRequest { key: key.into(), ..Default::default() }),
        ), none()),
        ("/quorate.console.v1.Console/Search", keys(
            ["a/", "a", ""].map(|prefix| console::SearchRequest { prefix: prefix.into(), ..Default::default() }),
            ["b", "a0"].map(|prefix| console::SearchRequest { prefix: prefix.into(), ..Default::default() }),
        ), none()),
        ("/quorate.console.v1.Console/History", keys(
            [("a/1", false), ("a/", true), ("", true)].map(history), [("b", false), ("b", true)].map(history),
        ), none()),
        ("/quorate.console.v1.Console/Diff", keys(["a/", "a", ""].map(diff), ["b", "a0"].map(diff)), none()),
        ("/quorate.console.v1.Console/Locks", keys(
            ["a/", "a", ""].map(|prefix| console::LocksRequest { prefix: prefix.into(), ..Default::default() }),
            ["b", "a0"].map(|prefix| console::LocksRequest { prefix: prefix.into(), ..Default::default() }),
        ), none()),
        ("/grpc.health.v1.Health/Check", Anyone, none()),
        ("/grpc.health.v1.Health/List", Anyone, none()),
        ("/grpc.health.v1.Health/Watch", Anyone, none()),
        ("/grpc.reflection.v1.ServerReflection/ServerReflectionInfo", Anyone, vec![0x3a, 0]),
        ("/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", Anyone, vec![0x3a, 0]),
    ]
}

/// Codec that passes encoded messages through.
#[derive(Default)]
struct Raw;

impl Codec for Raw {
    type Encode = Vec<u8>;
    type Decode = Bytes;
    type Encoder = Raw;
    type Decoder = Raw;

    fn encoder(&mut self) -> Raw {
        Raw
    }

    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl Encoder for Raw {
    type Item = Vec<u8>;
    type Error = Status;

    fn encode(&mut self, item: Vec<u8>, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put_slice(&item);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}

const ANONYMOUS: &str = "etcdserver: user name is empty";
const INVALID_TOKEN: &str = "etcdserver: invalid auth token";
const DENIED: &str = "etcdserver: permission denied";

/// Returns the authentication or permission error of a call; `None` if it was accepted or failed for another reason.
async fn auth_error(server: &Server, path: &str, request: &[u8], token: Option<&str>) -> Option<String> {
    let mut grpc = tonic::client::Grpc::new(server.channel().await);
    within(grpc.ready()).await.unwrap();
    // Held open: half-closing the call would end a watch before its first response.
    let (sender, requests) = tokio::sync::mpsc::channel(1);
    sender.send(request.to_vec()).await.unwrap();
    let mut requests = Request::new(tokio_stream::wrappers::ReceiverStream::new(requests));
    if let Some(token) = token {
        requests.metadata_mut().insert("token", token.parse().unwrap());
    }
    let is_long_lived = path.ends_with("/Watch") || path.ends_with("Observe") || path.ends_with("KeepAlive");
    // A server stream is complete once its response stream ends.
    let many_requests = ["/Watch", "KeepAlive", "Info"]
        .iter()
        .any(|name| path.ends_with(name));
    let keep = (many_requests && !path.starts_with("/grpc.health")).then_some(sender);
    let response = async {
        let mut responses = grpc
            .streaming(requests, PathAndQuery::try_from(path).unwrap(), Raw)
            .await?
            .into_inner();
        responses.message().await
    };
    let response = match tokio::time::timeout(
        Duration::from_millis(if is_long_lived { 5_000 } else { 20_000 }),
        response,
    )
    .await
    {
        Ok(response) => response,
        // A long-lived stream without responses.
        Err(_) if is_long_lived => return None,
        Err(_) => panic!("no response from {path}"),
    };
    drop(keep);
    let message = match response {
        Err(status) => status.message().to_owned(),
        Ok(Some(message)) if path == "/etcdserverpb.Watch/Watch" => {
            // Formatted like Go's gRPC errors.
            let reason = pb::WatchResponse::decode(message).unwrap().cancel_reason;
            reason.rsplit("desc = ").next().unwrap_or_default().to_owned()
        }
        Ok(_) => return None,
    };
    let auth = [
        ANONYMOUS,
        INVALID_TOKEN,
        DENIED,
        "etcdserver: revision of auth store is old",
    ];
    let found = auth.into_iter().find(|known| message.ends_with(known));
    found.map(str::to_owned)
}

/// Starts a server with keys, leases, and the users root, ada (keys under `a/`) and tim (no permissions).
async fn start_server(auth: bool) -> (Server, Leases) {
    let server = Server::with(gateway::Options {
        resources: gateway::Resources {
            snapshot_writer: Some(Arc::new(|_| {
                Ok(gateway::Backup {
                    bytes: 0,
                    write: Box::new(|_| Ok(())),
                })
            })),
            ..Default::default()
        },
        ..gateway::Options::default()
    })
    .await;
    let mut client = server.etcd().await;
    let mut leases = Vec::new();
    for key in ["a/leased", "leased"] {
        let lease = client.lease_grant(600, None).await.unwrap().id();
        let options = etcd_client::PutOptions::new().with_lease(lease);
        client.put(key, "v", Some(options)).await.unwrap();
        leases.push(lease);
    }
    client.put("b", "secret", None).await.unwrap();
    let free = client.lease_grant(600, None).await.unwrap().id();
    client.user_add("tim", "tim's", None).await.unwrap();
    if auth {
        enable_auth(&server).await;
    }
    let leases = Leases {
        own: leases[0],
        other: leases[1],
        free,
    };
    (server, leases)
}

/// Returns the paths of all RPCs that the gateway serves.
fn rpc_paths() -> Vec<String> {
    let pools = [
        api::DESCRIPTORS,
        tonic_health::pb::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1::FILE_DESCRIPTOR_SET,
        tonic_reflection::pb::v1alpha::FILE_DESCRIPTOR_SET,
    ];
    let mut paths = Vec::new();
    for descriptors in pools {
        let pool = prost_reflect::DescriptorPool::decode(descriptors).unwrap();
        for service in pool.services() {
            let methods = service.methods();
            paths.extend(methods.map(|method| format!("/{}/{}", service.full_name(), method.name())));
        }
    }
    // Served, but missing in the descriptors of `tonic_health`.
    paths.push("/grpc.health.v1.Health/List".to_owned());
    // Served only on peer connections, between authenticated members.
    paths.retain(|path| !path.starts_with("/quorate.peer."));
    paths
}

/// Catches: a row with a misspelled path, whose calls would all seem to be accepted.
#[test]
fn every_row_belongs_to_one_rpc() {
    let leases = Leases {
        own: 1,
        other: 2,
        free: 3,
    };
    let mut rows = Vec::from_iter(table(&leases).into_iter().map(|(path, ..)| path));
    let mut rpc_paths = rpc_paths();
    assert!(rpc_paths.len() >= 53, "{} RPCs", rpc_paths.len());
    rows.sort();
    rpc_paths.sort();
    assert_eq!(rows, rpc_paths);
}

#[tokio::test(flavor = "multi_thread")]
async fn rpcs_accept_only_the_callers_of_their_policy() {
    let (server, leases) = start_server(true).await;
    let token = async |user: &str| {
        let request = pb::AuthenticateRequest {
            name: user.into(),
            password: format!("{user}'s"),
        };
        let response = server.auth().await.authenticate(request).await;
        response.unwrap().into_inner().token
    };
    let (root, ada, tim) = (token("root").await, token("ada").await, token("tim").await);
    let mut checked = 0;
    let mut rows = table(&leases);
    // Requests that would break the other rows come last.
    rows.sort_by_key(|(path, ..)| {
        let last = ["LeaseRevoke", "DeleteRange", "AuthDisable"];
        last.iter().position(|name| path.ends_with(name))
    });
    for (path, policy, request) in &rows {
        let requests: Vec<(&[u8], [Option<&str>; 5])> = match policy {
            Anyone => vec![(request, [None; 5])],
            ValidTokenOrNone => vec![(request, [None, Some(INVALID_TOKEN), None, None, None])],
            Users => vec![(request, [Some(ANONYMOUS), Some(INVALID_TOKEN), None, None, None])],
            Root => vec![(
                request,
                [
                    Some(ANONYMOUS),
                    Some(INVALID_TOKEN),
                    Some(DENIED),
                    Some(DENIED),
                    None,
                ],
            )],
            Policy::Keys { own, others } => {
                let row = |ada| [Some(ANONYMOUS), Some(INVALID_TOKEN), Some(DENIED), ada, None];
                let own = own.iter().map(|request| (request.as_slice(), row(None)));
                let others = others
                    .iter()
                    .map(|request| (request.as_slice(), row(Some(DENIED))));
                own.chain(others).collect()
            }
        };
        for (request, expected) in requests {
            let callers = [None, Some("made.up"), Some(tim.as_str()), Some(&ada), Some(&root)];
            for ((name, token), expected) in ["anonymous", "an invalid token", "tim", "ada", "root"]
                .into_iter()
                .zip(callers)
                .zip(expected)
            {
                let auth_error = auth_error(&server, path, request, token).await;
                assert_eq!(
                    auth_error.as_deref(),
                    expected,
                    "{path} for {name}: {request:02x?}"
                );
                checked += 1;
            }
        }
    }
    println!("{checked} calls of {} RPCs checked", rows.len());
    server.stop().await;
}

/// If authentication is disabled, invalid tokens must be ignored.
#[tokio::test(flavor = "multi_thread")]
async fn without_authentication_all_callers_are_accepted() {
    let (server, leases) = start_server(false).await;
    for (path, policy, request) in &table(&leases) {
        let requests = match policy {
            Policy::Keys { own, others } => own.iter().chain(others).collect(),
            _ => vec![request],
        };
        for request in requests {
            for token in [None, Some("made.up")] {
                assert_eq!(auth_error(&server, path, request, token).await, None, "{path}");
            }
        }
    }
    server.stop().await;
}
