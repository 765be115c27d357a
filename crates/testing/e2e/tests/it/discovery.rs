//! Bootstrap through discovery: new members find each other through a running cluster.

use e2e::{Cluster, Member, Setup, get, put};
use std::time::Duration;

/// Starts a member that serves discovery URLs.
async fn service() -> Cluster {
    Cluster::start(1).await
}

/// Prepares members that know each other only through these flags.
fn prepare(count: usize, flags: &[String]) -> Cluster {
    let mut cluster = Setup::default().prepare(count);
    for member in &mut cluster.members {
        member.replace_flag("initial-cluster", flags);
        member.replace_flag("initial-cluster-token", &[]);
    }
    cluster
}

async fn assert_one_cluster(cluster: &Cluster) {
    cluster.wait_ready().await;
    let mut client = cluster.client().await;
    let mut names: Vec<String> = client
        .member_list()
        .await
        .unwrap()
        .members()
        .iter()
        .map(|member| member.name().to_owned())
        .collect();
    names.sort();
    let expected: Vec<String> = cluster.members.iter().map(|member| member.name.clone()).collect();
    assert_eq!(names, expected);
    client.put("key", "value", None).await.unwrap();
    cluster.assert_same_hash().await;
}

/// Checks that a member beyond the cluster size fails to start, and logs the cause.
async fn assert_full(flags: &[String]) {
    let mut late = prepare(1, flags);
    late.start_all();
    let member: &mut Member = &mut late.members[0];
    let status = member.wait(Duration::from_secs(20)).await;
    assert_eq!(status.code(), Some(1));
    assert!(
        member.log().contains("discovery: cluster is full"),
        "{}",
        member.log_tail()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn v3_discovery_bootstraps_three_members() {
    let service = Cluster::start(1).await;
    let mut client = service.client().await;
    client
        .put("/_etcd/registry/token/_config/size", "3", None)
        .await
        .unwrap();
    let flags = [
        "--discovery-token=token".to_owned(),
        format!("--discovery-endpoints={}", service.endpoints().join(",")),
    ];
    let mut cluster = prepare(3, &flags);
    cluster.start_all();
    assert_one_cluster(&cluster).await;
    assert_full(&flags).await;

    // A restart does not use discovery.
    drop(service);
    cluster.members[0].stop().await;
    cluster.members[0].start();
    cluster.wait_serving(0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn v2_discovery_bootstraps_three_members() {
    let service = service().await;
    let port = service.members[0].client_port;
    let (status, url) = get(port, "/new?size=3").await.unwrap();
    assert_eq!(status, 200);
    let flags = [format!(
        "--discovery={}",
        url.replace("localhost", &format!("127.0.0.1:{port}"))
    )];
    let mut cluster = prepare(3, &flags);
    // The first member waits for the others.
    cluster.members[0].start();
    let first = &cluster.members[0];
    e2e::eventually(Duration::from_secs(20), || async {
        anyhow::ensure!(
            first.log().contains("waiting for peers"),
            "the member is not waiting for peers yet"
        );
        Ok(())
    })
    .await;
    cluster.members[1].start();
    cluster.members[2].start();
    assert_one_cluster(&cluster).await;
    assert_full(&flags).await;
}

/// Catches an ignored `discovery` in a configuration file: each member then started its own cluster.
#[tokio::test(flavor = "multi_thread")]
async fn discovery_in_config_file_bootstraps_three_members() {
    let service = service().await;
    let port = service.members[0].client_port;
    let (_, url) = put(port, "/new?size=3", "").await.unwrap();
    let url = url.replace("localhost", &format!("127.0.0.1:{port}"));
    let mut cluster = Setup::default().prepare(3);
    for member in &mut cluster.members {
        let file = member.data_dir().with_extension("yaml");
        let text = format!(
            "name: {}\ndata-dir: {}\nlisten-client-urls: {client}\nadvertise-client-urls: {client}\n\
             listen-peer-urls: {peer}\ninitial-advertise-peer-urls: {peer}\ndiscovery: {url}\n",
            member.name,
            member.data_dir().display(),
            client = member.endpoint(),
            peer = member.peer_url(),
        );
        std::fs::write(&file, text).unwrap();
        // The remaining flags say the same as the file.
        member.replace_flag("initial-cluster-token", &[]);
        member.replace_flag("initial-cluster", &[format!("--config-file={}", file.display())]);
    }
    cluster.start_all();
    assert_one_cluster(&cluster).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unknown_token_and_invalid_size_are_rejected() {
    let service = service().await;
    let port = service.members[0].client_port;
    let endpoint = service.members[0].endpoint();
    let refused = |flags: String, message: &'static str| async move {
        let mut cluster = prepare(1, &flags.split(' ').map(str::to_owned).collect::<Vec<_>>());
        cluster.start_all();
        let status = cluster.members[0].wait(Duration::from_secs(20)).await;
        assert_eq!(status.code(), Some(1));
        let log = cluster.members[0].log();
        assert!(log.contains(message), "{message}: {log}");
    };
    refused(
        format!("--discovery={endpoint}/discovery/nobody"),
        "discovery: size key not found",
    )
    .await;
    refused(format!("--discovery={endpoint}"), "the URL has no token").await;
    let disabled = Setup::default()
        .flag("--enable-discovery-service=false")
        .start(1)
        .await;
    refused(
        format!("--discovery={}/discovery/token", disabled.members[0].endpoint()),
        "--enable-discovery-service",
    )
    .await;
    refused(
        format!("--discovery={endpoint}/discovery/token --discovery-proxy=http://127.0.0.1:1"),
        "--discovery-proxy is not available",
    )
    .await;
    assert_eq!(put(port, "/new?size=0", "").await.unwrap().0, 400);
    assert_eq!(put(port, "/new?size=many", "").await.unwrap().0, 400);
    assert_eq!(get(port, "/discovery/nobody").await.unwrap().0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn with_authentication_discovery_needs_a_user() {
    let service = service().await;
    let port = service.members[0].client_port;
    let (_, url) = get(port, "/new?size=3").await.unwrap();
    let path = &url[url.find("/discovery/").unwrap()..];
    let mut client = service.client().await;
    client.user_add("root", "secret", None).await.unwrap();
    client.user_grant_role("root", "root").await.unwrap();
    client.auth_enable().await.unwrap();
    assert_eq!(get(port, "/new?size=3").await.unwrap().0, 401);
    assert_eq!(get(port, path).await.unwrap().0, 401);
    assert_eq!(put(port, &format!("{path}/1"), "value=a").await.unwrap().0, 401);
}
