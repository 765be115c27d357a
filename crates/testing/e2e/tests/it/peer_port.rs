//! The peer port of members that have a password and no certificates. `peer/src/proof/model.rs` covers more procedures.

use crate::ctl::quoratectl;
use crate::mixed_cluster::set_program;
use anyhow::ensure;
use e2e::wire::{self, RawHttp2Client};
use e2e::{Cluster, Setup, etcd_binary, eventually, get, send};
use prerequisites::needs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
const ROOT: &str = "--user=root:secret";
const RAFT: &str = "/quorate.peer.Peer/Raft";
const PROTOCOL: &str = include_str!("../../../../../proto/peer.proto");

/// The HTTP paths of both protocols that need a proof, and one that a later version could add.
const CLOSED: [&str; 10] = [
    "/quorate/raft",
    "/quorate/store",
    "/quorate/later",
    "/raft",
    "/raft/snapshot",
    "/raft/stream/message/1",
    "/leases",
    "/leases/internal",
    "/members/hashkv",
    "/members/promote/1",
];

/// Runs a command as root until it succeeds.
async fn root(cluster: &Cluster, member: usize, args: &[&str]) -> String {
    let ctl = quoratectl(&[cluster.members[member].endpoint()]);
    let run = async || {
        let (succeeded, output) = ctl.run(&[&[ROOT], args].concat(), "");
        ensure!(
            succeeded,
            "{args:?}: {output}\n{}",
            cluster.members[member].log_tail()
        );
        Ok(output)
    };
    eventually(TIMEOUT, run).await
}

async fn enable_auth(cluster: &Cluster) {
    let ctl = quoratectl(&[cluster.members[0].endpoint()]);
    ctl.ok(&["user", "add", "root:secret"]);
    ctl.ok(&["auth", "enable"]);
    root(cluster, 0, &["put", "key", "value"]).await;
}

async fn assert_serves(cluster: &Cluster, member: usize) {
    assert_eq!(root(cluster, member, &["get", "key"]).await, "key\nvalue\n");
}

/// Returns the headers with which member 1 would call member 0, apart from its proof.
async fn headers(cluster: &Cluster) -> Vec<(&'static str, String)> {
    let id = cluster.status(0).await.unwrap().header().unwrap().cluster_id();
    vec![
        ("quorate-cluster-id", format!("{id:x}")),
        ("quorate-member-id", format!("{:x}", cluster.member_id(1).await)),
        ("quorate-to", format!("{:x}", cluster.member_id(0).await)),
        ("quorate-index-min", "0".to_owned()),
        ("quorate-new-entry", "false".to_owned()),
    ]
}

async fn status_of(cluster: &Cluster, method: &str, path: &str, headers: &[(&str, String)]) -> u16 {
    let port = cluster.members[0].peer_port;
    send(port, method, path, headers, "").await.unwrap().0
}

/// Returns the paths of all methods in the protocol's definition.
fn methods() -> Vec<String> {
    let mut service = "";
    let mut paths = Vec::new();
    for words in PROTOCOL
        .lines()
        .map(|line| Vec::from_iter(line.trim().split([' ', '('])))
    {
        match words[..] {
            ["service", name, ..] => service = name,
            ["rpc", name, ..] => paths.push(format!("/quorate.peer.{service}/{name}")),
            _ => {}
        }
    }
    paths
}

async fn grpc_code(cluster: &Cluster, path: &str, headers: &[(&'static str, String)]) -> tonic::Code {
    let channel = tonic::transport::Endpoint::new(cluster.members[0].peer_url()).unwrap();
    let mut client = tonic::client::Grpc::new(channel.connect().await.unwrap());
    let mut request = tonic::Request::new(());
    for (name, value) in headers {
        request.metadata_mut().insert(*name, value.parse().unwrap());
    }
    client.ready().await.unwrap();
    let codec = tonic_prost::ProstCodec::<(), ()>::default();
    let response = client.unary(request, path.parse().unwrap(), codec).await;
    response.map_or_else(|status| status.code(), |_| tonic::Code::Ok)
}

#[tokio::test(flavor = "multi_thread")]
async fn every_route_needs_a_proof() {
    let mut cluster = Cluster::start(3).await;
    let headers = headers(&cluster).await;
    let mut stream = RawHttp2Client::open(cluster.members[0].peer_port, 65_535)
        .await
        .unwrap();
    let raw = Vec::from_iter(headers.iter().map(|(name, value)| (*name, value.as_bytes())));
    stream.call(1, RAFT, &raw).await.unwrap();
    stream.data(1, &wire::with_prefix(&[]), false).await.unwrap();
    stream.flush().await.unwrap();
    assert!(stream.wait(TIMEOUT, |stream| stream.responses() > 0).await);
    enable_auth(&cluster).await;
    cluster.members[0]
        .wait_for_log("closing a peer connection without a valid proof")
        .await;

    let forged = [&headers[..], &[("quorate-proof", "A".repeat(86))]].concat();
    assert!(methods().len() > 10 && methods().contains(&RAFT.to_owned()));
    for headers in [&[][..], &headers, &forged] {
        for path in methods() {
            assert_eq!(
                grpc_code(&cluster, &path, headers).await,
                tonic::Code::Unauthenticated,
                "{path}"
            );
        }
        for (method, path) in CLOSED.iter().flat_map(|path| [("GET", path), ("POST", path)]) {
            assert_eq!(
                status_of(&cluster, method, path, headers).await,
                401,
                "{method} {path}"
            );
        }
    }
    for path in ["/version", "/members", "/quorate/founding", "/quorate/key"] {
        assert_eq!(status_of(&cluster, "GET", path, &[]).await, 200, "{path}");
    }

    // It has missed nothing, but cannot know that.
    root(
        &cluster,
        0,
        &[
            "member",
            "add",
            "absent",
            "--learner",
            "--peer-urls=http://127.0.0.1:1",
        ],
    )
    .await;
    root(&cluster, 0, &["auth", "disable"]).await;
    for member in &mut cluster.members {
        member.stop().await;
    }
    cluster.members[0].start();
    cluster.members[0].wait_for_log("no quorum since the start").await;
    assert_eq!(status_of(&cluster, "POST", "/quorate/store", &headers).await, 401);
    let file = cluster.dir().join("copy.db");
    let ctl = quoratectl(&[cluster.members[0].endpoint()]);
    let (succeeded, output) = ctl.run(&["snapshot", "save", &file.to_string_lossy()], "");
    assert!(
        !succeeded && output.contains("quorateutl member export"),
        "{output}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_secret_stays_in_its_file() {
    let cluster = Cluster::start(3).await;
    enable_auth(&cluster).await;
    let path = cluster.members[0].data_dir().join("member/peer-keys");
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0);
    let stored: serde_json::Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let secret: Vec<u8> = serde_json::from_value(stored["secret"].clone()).unwrap();
    let snapshot = cluster.dir().join("copy.db");
    root(&cluster, 0, &["snapshot", "save", &snapshot.to_string_lossy()]).await;
    let greeting = get(cluster.members[0].peer_port, "/quorate/key").await.unwrap().1;
    for contents in [
        std::fs::read(snapshot).unwrap(),
        cluster.members[0].log().into(),
        greeting.into(),
    ] {
        for form in [secret.clone(), stored["secret"].to_string().into()] {
            assert!(!contents.windows(form.len()).any(|part| part == form));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_repairs_itself_with_and_without_its_key() {
    let mut cluster = Cluster::start(3).await;
    enable_auth(&cluster).await;
    for (member, keeps_key) in [(1, true), (2, false)] {
        assert_serves(&cluster, member).await;
        cluster.members[member].stop().await;
        crate::repair::damage_log(&cluster.members[member]);
        if !keeps_key {
            std::fs::write(cluster.members[member].data_dir().join("member/peer-keys"), "").unwrap();
        }
        cluster.members[member].start();
        cluster.members[member].wait_for_log("repaired this member").await;
        assert_serves(&cluster, member).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_successor_joins_by_itself() {
    let mut cluster = Setup::default().flag("--target-voters=3").start(3).await;
    enable_auth(&cluster).await;
    let initial = cluster.initial_cluster();
    let stranger =
        cluster.prepare_member(|member| format!("{initial},{}={}", member.name, member.peer_url()));
    cluster.members[stranger].start();
    cluster.members[stranger]
        .wait_for_log("a new address needs a peer certificate")
        .await;
    assert_eq!(root(&cluster, 0, &["member", "list"]).await.lines().count(), 3);

    cluster.members[2].kill();
    std::fs::remove_dir_all(cluster.members[2].data_dir()).unwrap();
    cluster.members[2].start();
    cluster.members[2].wait_for_log("this member is a voter").await;
    assert_serves(&cluster, 2).await;

    let urls = format!("--peer-urls={}", cluster.members[stranger].peer_url());
    root(&cluster, 0, &["member", "add", "spare", "--learner", &urls]).await;
    cluster.members[stranger]
        .wait_for_log("stands by as a spare")
        .await;
}

/// The member that has moved can call the other one, which still has its old address.
#[tokio::test(flavor = "multi_thread")]
async fn a_link_that_works_one_way_is_enough() {
    let mut cluster = Cluster::start(3).await;
    enable_auth(&cluster).await;
    assert_serves(&cluster, 1).await;
    for member in &mut cluster.members {
        member.stop().await;
    }
    let port = e2e::reserve_port();
    let moved = format!("--listen-peer-urls=http://127.0.0.1:{}", port.port());
    cluster.members[1].replace_flag("listen-peer-urls", &[moved]);
    cluster.members[0].start();
    cluster.members[1].start();
    assert_serves(&cluster, 0).await;
}

#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn the_port_is_open_only_beside_etcd() {
    let mut cluster = crate::mixed_cluster::start_etcds(&etcd_binary(), 3, Setup::default()).await;
    let headers = headers(&cluster).await;
    enable_auth(&cluster).await;
    for member in 0..3 {
        cluster.members[member].stop().await;
        set_program(&mut cluster, member, None);
        cluster.members[member].start();
        assert_serves(&cluster, member).await;
        let agrees = async || {
            let is_reported = root(&cluster, 0, &["top"]).await.contains("peer port is open");
            let is_open = status_of(&cluster, "GET", "/quorate/later", &headers).await == 404;
            ensure!(
                (is_reported, is_open) == (member < 2, member < 2),
                "{is_reported}, {is_open}"
            );
            Ok(())
        };
        eventually(TIMEOUT, agrees).await;
    }
    cluster.members[2].stop().await;
    crate::restore::ok(&[
        "revert",
        "--data-dir",
        &cluster.members[2].data_dir().to_string_lossy(),
    ]);
    set_program(&mut cluster, 2, Some(&etcd_binary()));
    cluster.members[2].start();
    assert_serves(&cluster, 2).await;
}
