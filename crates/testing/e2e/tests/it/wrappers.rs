//! Log lines, files and outputs on which the scripts around etcd depend.
//!
//! Judging by their source code, these programs depend on them:
//!
//! | Program | Depends on |
//! | --- | --- |
//! | Bitnami's image | Three log lines after a restart, and the output of `member list`, `member add` and `auth status` |
//! | kubeadm | `/livez` and `/readyz` |
//! | kubespray, OpenShift | The `member` directory. kubespray also reads the output of `etcd --version` |
//! | Talos | Whether the data directory is empty |
//! | k0s | The `member/snap/db` file, as a sign that the member has joined |
//! | RKE2 | The `member/wal` directory, and its own files in the data directory |

use e2e::{Member, Setup, binary, eventually, get};
use prerequisites::needs;
use std::process::Command;

const CONNECTED: &str = "established TCP streaming connection with remote peer";
const REMOVED: &str = "the member has been permanently removed from the cluster";
const OTHER_CLUSTER: &str = r#""error":"cluster ID mismatch""#;
const FATAL: &str = r#""level":"fatal""#;

/// Waits for one of the lines by which Bitnami's script decides whether to keep the data. The others must be missing.
async fn expect_verdict(member: &Member, expected: &str) {
    member.wait_for_log(expected).await;
    let log = member.log();
    let found: Vec<_> = [CONNECTED, REMOVED, OTHER_CLUSTER, FATAL]
        .into_iter()
        .filter(|line| log.contains(line))
        .collect();
    assert_eq!(found, [expected]);
}

/// Fault: a restarted pod waits for ever, or deletes the data of a healthy member.
#[tokio::test(flavor = "multi_thread")]
async fn the_log_of_a_restart_tells_whether_the_member_still_belongs() {
    let mut cluster = Setup::default().start(3).await;
    cluster.members[2].stop().await;
    cluster.members[2].start();
    expect_verdict(&cluster.members[2], CONNECTED).await;

    let id = cluster.member_id(2).await;
    cluster.members[2].stop().await;
    let client = cluster.client_of(0).await;
    e2e::eventually(std::time::Duration::from_secs(60), async || {
        let removed = client.clone().member_remove(id).await;
        let members = client.clone().member_list().await?;
        anyhow::ensure!(members.members().len() == 2, "{removed:?}");
        Ok(())
    })
    .await;
    // Until it has applied the removal, the other member would accept a connection.
    cluster.client_of(1).await.get("key", None).await.unwrap();
    cluster.members[2].start();
    expect_verdict(&cluster.members[2], REMOVED).await;

    // Another cluster takes the address of the first member.
    cluster.members.iter_mut().for_each(Member::kill);
    let first = &mut cluster.members[0];
    std::fs::remove_dir_all(first.data_dir()).unwrap();
    first.use_config_file("initial-cluster-token: other\n");
    first.start();
    first.wait_for_log("ready to serve client requests").await;
    cluster.members[1].start();
    expect_verdict(&cluster.members[1], OTHER_CLUSTER).await;
}

/// Fault: an operator looks for a problem where there is none, and learns to ignore warnings.
#[tokio::test(flavor = "multi_thread")]
async fn a_first_start_does_not_warn_about_peers() {
    let partial = Setup::default().flag("--unsafe-allow=partial-bootstrap");
    let (mut cluster, mut without_quorum) = (partial.prepare(3), Setup::default().prepare(3));
    without_quorum.members[0].start();
    cluster.members[0].start();
    cluster.members[1].start();
    cluster.members[0].wait_for_log("peer is not reachable").await;
    let log = cluster.members[0].log();
    let first = log
        .lines()
        .find(|line| line.contains("peer is not reachable"))
        .unwrap();
    assert!(first.starts_with(r#"{"level":"info""#), "{first}");
    cluster.wait_serving(0).await;
    // A member that stays away is a problem.
    let is_warning =
        |line: &str| line.starts_with(r#"{"level":"warn""#) && line.contains("peer is not reachable");
    eventually(std::time::Duration::from_secs(60), || async {
        for member in [&cluster.members[0], &without_quorum.members[0]] {
            anyhow::ensure!(member.log().lines().any(is_warning), "{}", member.log_tail());
        }
        Ok(())
    })
    .await;
}

/// Fault: k0s adds a member again, or a backup job elsewhere copies a file without data.
#[tokio::test(flavor = "multi_thread")]
async fn only_k0s_gets_a_file_in_place_of_the_database() {
    let mut cluster = Setup::default().prepare(1);
    let database = cluster.members[0].data_dir().join("member/snap/db");
    for (version, is_k0s) in (1..).zip([true, true, false, true]) {
        cluster.members[0].set_env(&[("_K0S_MANAGED", if is_k0s { "yes" } else { "" })]);
        cluster.start_all();
        cluster.wait_ready().await;
        let mut client = cluster.client().await;
        client.put("key", "value", None).await.unwrap();
        assert_eq!(client.get("key", None).await.unwrap().kvs()[0].version(), version);
        cluster.members[0].stop().await;
        let found = database.symlink_metadata().ok();
        assert_eq!(found.map(|file| file.is_file()), is_k0s.then_some(true));
    }
}

/// Fault: an installer takes a member for a new one and adds it again, or never finds it healthy.
#[tokio::test(flavor = "multi_thread")]
async fn installers_find_their_files_routes_and_outputs() {
    let mut cluster = Setup::default().prepare(1);
    let data_dir = cluster.members[0].data_dir();
    // RKE2 and Bitnami keep files of their own in the data directory.
    std::fs::create_dir_all(&data_dir).unwrap();
    let foreign = ["name", "config", "new_member_envs"].map(|name| data_dir.join(name));
    foreign.iter().for_each(|file| std::fs::write(file, "x").unwrap());
    cluster.start_all();
    cluster.wait_ready().await;
    let member = &cluster.members[0];
    assert!(data_dir.join("member/snap").is_dir() && data_dir.join("member/wal").is_dir());
    assert!(foreign.iter().all(|file| file.is_file()));

    for route in [
        "/livez",
        "/readyz",
        "/health",
        "/health?exclude=NOSPACE&serializable=true",
    ] {
        assert_eq!(get(member.client_port, route).await.unwrap().0, 200, "{route}");
    }
    for (route, replacement) in [
        ("/v2/keys/a", "/v3/kv/range"),
        ("/v2/members", "/v3/cluster/member/list"),
    ] {
        let (status, text) = get(member.client_port, route).await.unwrap();
        assert!(
            status == 404 && text.contains("v2 API is gone") && text.contains(replacement),
            "{text}"
        );
    }

    let version = Member::run_to_end(&["--version"]);
    assert!(
        version.output.starts_with("etcd Version: 3."),
        "{}",
        version.output
    );
    let ctl = |arguments: &str| {
        let mut command = Command::new(binary("QUORATECTL_BIN", "quoratectl"));
        command
            .env("ETCDCTL_API", "3")
            .env("ETCDCTL_ENDPOINTS", member.endpoint());
        let output = command.args(arguments.split(' ')).output().unwrap();
        assert!(output.status.success(), "{arguments}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    ctl("endpoint status --cluster");
    ctl("endpoint health --cluster");
    assert!(ctl("auth status").contains("Authentication Status: false"));
    let listed = format!(
        "{:x}, started, {}, {}, ",
        cluster.member_id(0).await,
        member.name,
        member.peer_url()
    );
    assert!(ctl("member list").starts_with(&listed));
    let port = e2e::reserve_port();
    let url = format!("http://{}", port.address());
    let added = ctl(&format!("member add new --learner --peer-urls={url}"));
    let variables: Vec<_> = added.lines().filter(|line| line.starts_with("ETCD_")).collect();
    assert_eq!(variables.len(), 4, "{added}");
    assert!(
        variables.contains(&r#"ETCD_INITIAL_CLUSTER_STATE="existing""#),
        "{added}"
    );
}

/// Fault: after a change of nothing but the image, the etcd that wrote the data cannot start again.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn the_default_of_the_images_keeps_the_way_back() {
    let etcd = e2e::etcd_binary();
    let mut cluster = crate::mixed_cluster::start_etcds(&etcd, 1, Setup::default()).await;
    let port = cluster.members[0].client_port;
    let page_with = async |route: &str, text: &str| {
        e2e::eventually(std::time::Duration::from_secs(60), async || {
            let page = get(port, route).await?.1;
            anyhow::ensure!(page.contains(text), "{route} lacks {text}");
            Ok(page)
        })
        .await
    };
    let version = async || {
        let page = page_with("/version", r#""etcdcluster":"3."#).await;
        serde_json::from_str::<serde_json::Value>(&page).unwrap()["etcdcluster"].clone()
    };
    let before = version().await;
    let run_quorate = async |member: &mut Member| {
        member.stop().await;
        member.set_binary(&e2e::server_binary());
        member.set_env(&[("QUORATE_KEEP_ETCD_VERSION", "true")]);
        member.start();
        member.wait_for_log("ready to serve client requests").await;
    };
    run_quorate(&mut cluster.members[0]).await;
    // Longer than the interval at which a leader decides on the version.
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    cluster.client().await.put("key", "value", None).await.unwrap();
    assert_eq!(version().await, before);

    let member = &mut cluster.members[0];
    member.stop().await;
    let mut revert = Command::new(binary("QUORATEUTL_BIN", "quorateutl"));
    let output = revert
        .args(["revert", "--data-dir"])
        .arg(member.data_dir())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    member.set_binary(&etcd);
    member.start();
    cluster.wait_ready().await;
    assert_eq!(cluster.client().await.get("key", None).await.unwrap().count(), 1);

    cluster.members[0].replace_flag(
        "keep-cluster-version",
        &["--keep-cluster-version=false".to_owned()],
    );
    run_quorate(&mut cluster.members[0]).await;
    let raised = before.as_str().unwrap().max("3.7.0");
    page_with("/version", &format!(r#""etcdcluster":"{raised}""#)).await;
}
