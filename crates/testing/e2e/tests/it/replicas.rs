//! Learners with `--replica`.

use crate::mixed_cluster::start_etcds;
use anyhow::ensure;
use e2e::{Authority, Cluster, RegisterWorkload, Setup, binary, etcd_binary, eventually, get};
use etcd_client::{LockOptions, PutOptions};
use prerequisites::needs;
use std::process::Command;
use std::time::Duration;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs `quoratectl`. Returns whether it has succeeded, and its standard output and standard error.
pub(crate) fn ctl(endpoints: &[String], args: &[&str]) -> (bool, String) {
    let output = Command::new(binary("QUORATECTL_BIN", "quoratectl"))
        .args(["--endpoints", &endpoints.join(",")])
        .args(args)
        .output()
        .expect("quoratectl runs");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    (output.status.success(), text)
}

/// Sends each kind of request to a replica, which must still be a learner.
pub(crate) async fn use_whole_api(cluster: &Cluster, replica: usize) {
    let mut client = cluster.client_of(replica).await;
    let mut watch = client.watch("watched", None).await.expect("a watch");
    assert!(
        watch
            .message()
            .await
            .expect("a response")
            .expect("a response")
            .created()
    );
    let lease = client.lease_grant(60, None).await.expect("a lease").id();
    let options = PutOptions::new().with_lease(lease);
    client.put("watched", "1", Some(options)).await.expect("a put");
    let events = watch.message().await.expect("a response").expect("an event");
    assert_eq!(events.events().len(), 1);
    let (mut keeper, mut renewals) = client.lease_keep_alive(lease).await.expect("a stream");
    keeper.keep_alive().await.expect("a request");
    assert_eq!(
        renewals
            .message()
            .await
            .expect("a response")
            .expect("a renewal")
            .ttl(),
        60
    );
    let lock = client
        .lock("lock", Some(LockOptions::new().with_lease(lease)))
        .await;
    client
        .unlock(lock.expect("a lock").key())
        .await
        .expect("a release");
    client.lease_revoke(lease).await.expect("a revocation");
    assert_eq!(client.get("watched", None).await.expect("a read").count(), 0);
    assert!(client.status().await.expect("a status").is_learner());
    assert_eq!(
        get(cluster.members[replica].client_port, "/readyz")
            .await
            .expect("a response")
            .0,
        200
    );
}

/// Catches: a replica refuses a request, reads stale data, is promoted, or serves while it is cut off.
#[tokio::test(flavor = "multi_thread")]
async fn replicas_serve_everything_until_they_are_cut_off() {
    let setup = Setup::default()
        .flag("--max-learners=2")
        .flag("--target-voters=3");
    let mut cluster = setup.start(3).await;
    let replicas = [cluster.start_replica().await, cluster.start_replica().await];
    let workload = RegisterWorkload::start(&cluster.endpoints(), 4, 5);
    for replica in replicas {
        use_whole_api(&cluster, replica).await;
    }
    workload.progress(500).await;
    workload.finish_and_check().await;
    let (_, list) = ctl(&cluster.endpoints()[..1], &["member", "list"]);
    assert!(
        list.contains("Replica m3 lags by") && list.contains("Replica m4 lags by"),
        "{list}"
    );
    let port = cluster.members[replicas[0]].client_port;
    let metrics = get(port, "/metrics").await.expect("metrics").1;
    assert!(metrics.contains("\nquorate_replica_lag_seconds "));

    let third = cluster.prepare_replica();
    cluster.members[third].start();
    assert!(!cluster.members[third].wait(TIMEOUT).await.success());
    assert!(cluster.members[third].log().contains("Raise --max-learners"));

    let mut client = cluster.client_of(replicas[0]).await;
    let mut watch = client.watch("silent", None).await.expect("a watch");
    assert!(
        watch
            .message()
            .await
            .expect("a response")
            .expect("a response")
            .created()
    );
    cluster.members[..3].iter().for_each(|voter| voter.pause());
    cluster.members[replicas[0]]
        .wait_for_log("refusing requests")
        .await;
    assert!(client.get("silent", None).await.is_err());
    assert_eq!(get(port, "/readyz").await.expect("a response").0, 503);
    cluster.members[..3].iter().for_each(|voter| voter.resume());
    cluster.wait_serving(replicas[0]).await;
    // This library resumes no watch, so the replica must have kept it.
    client.put("silent", "over", None).await.expect("a put");
    let next = tokio::time::timeout(TIMEOUT, watch.message())
        .await
        .expect("an event");
    assert_eq!(next.expect("a response").expect("a response").events().len(), 1);
}

/// Catches: a replica cannot add itself with client certificates, or only once.
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_adds_itself_with_tls_and_again_after_the_loss_of_its_disk() {
    let authority = Authority::new();
    let identity = authority.issue("server", 2);
    let setup = (Setup::default().peer_tls(&authority).secure(true, true))
        .flag("--client-cert-auth")
        .flag(&format!("--trusted-ca-file={}", authority.file()))
        .flag(&format!("--cert-file={}", identity.certificate))
        .flag(&format!("--key-file={}", identity.key));
    let mut cluster = setup.launch(1);
    let replica = cluster.start_replica().await;
    let endpoint = [cluster.members[replica].endpoint()];
    let ca = authority.file();
    let tls = [
        "--cacert",
        &ca,
        "--cert",
        &identity.certificate,
        "--key",
        &identity.key,
    ];
    let run = |args: &[&str]| ctl(&endpoint, &[&tls[..], args].concat());
    let learners = || -> Vec<String> {
        let list = run(&["member", "list"]).1;
        list.lines()
            .filter(|line| line.ends_with("true"))
            .map(str::to_owned)
            .collect()
    };
    assert!(run(&["put", "key", "kept"]).0);
    let before = learners();

    let member = &mut cluster.members[replica];
    member.kill();
    std::fs::remove_dir_all(member.data_dir()).expect("a data directory");
    member.start();
    member.wait_for_log("ready to serve client requests").await;
    assert_eq!(
        run(&["get", "key", "--print-value-only"]),
        (true, "kept\n".to_owned())
    );
    let after = learners();
    assert!(
        before.len() == 1 && after.len() == 1 && before != after,
        "{before:?} {after:?}"
    );
}

/// Catches: `quorate check` rejects the settings of the manual, with which a replica starts.
#[test]
fn the_settings_of_a_new_replica_pass_a_strict_check() {
    let (authority, work) = (Authority::new(), tempfile::tempdir().expect("a directory"));
    let root = authority.issue("root", 2);
    let output = std::process::Command::new(e2e::server_binary())
        .env_clear()
        .current_dir(work.path())
        .args([
            "check",
            "--replica",
            "--strict-config",
            "--name=b1",
            "--initial-cluster=a1=http://127.0.0.1:1",
        ])
        .args([
            "--client-cert-file",
            &root.certificate,
            "--client-key-file",
            &root.key,
        ])
        .output()
        .expect("the server");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stdout)
    );
}

/// Catches: a replica gets around authentication when it adds itself, or cannot serve logins.
#[tokio::test(flavor = "multi_thread")]
async fn with_authentication_root_adds_the_replica() {
    let mut cluster = Setup::default().flag("--bcrypt-cost=4").start(1).await;
    let voter = cluster.endpoints();
    for command in ["user add root:secret", "user grant-role root root", "auth enable"] {
        assert!(
            ctl(&voter, &command.split(' ').collect::<Vec<_>>()).0,
            "{command}"
        );
    }
    let replica = cluster.prepare_replica();
    let member = &mut cluster.members[replica];
    member.start();
    assert!(!member.wait(TIMEOUT).await.success());
    assert!(
        member.log().contains("quoratectl member add m1 --learner"),
        "{}",
        member.log()
    );
    let add = [
        "--user=root:secret",
        "member",
        "add",
        "m1",
        "--learner",
        "--peer-urls",
        &member.peer_url(),
    ];
    assert!(ctl(&voter, &add).0);
    member.start();
    member.wait_for_log("ready to serve client requests").await;
    let endpoint = [member.endpoint()];
    assert!(ctl(&endpoint, &["--user=root:secret", "put", "key", "value"]).0);
    assert!(!ctl(&endpoint, &["put", "key", "value"]).0);
}

/// Catches: the first step of a migration changes the voters, or cannot be undone.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_replica_serves_beside_etcd_and_can_be_removed() {
    let mut cluster = start_etcds(&etcd_binary(), 3, Setup::default()).await;
    let replica = cluster.start_replica().await;
    let workload = RegisterWorkload::start(&cluster.endpoints(), 4, 4);
    use_whole_api(&cluster, replica).await;
    workload.progress(500).await;
    workload.finish_and_check().await;
    cluster.assert_same_hash().await;
    eventually(TIMEOUT, async || {
        let (_, list) = ctl(&cluster.endpoints()[..1], &["member", "list"]);
        ensure!(list.contains("Replica m3 lags by"), "{list}");
        Ok(())
    })
    .await;
    let (_, status) = ctl(&cluster.endpoints()[..1], &["migrate", "status"]);
    assert!(
        status.contains("replica") && status.contains("Next: stop etcd on"),
        "{status}"
    );
    cluster.remove_member(replica).await;
    cluster
        .client()
        .await
        .put("after", "1", None)
        .await
        .expect("a put");
}
