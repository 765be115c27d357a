//! Membership changes under load.

use e2e::{Cluster, ResumingWatch, Writer};

/// Catches lost writes, learners that never catch up, and removals that break the quorum.
#[tokio::test(flavor = "multi_thread")]
async fn cluster_grows_and_shrinks_under_load() {
    let mut cluster = Cluster::start(1).await;
    let endpoint = cluster.endpoints();
    let watch = ResumingWatch::start(endpoint.clone(), "grow/");
    let writer = Writer::start(&endpoint, "grow", 3);
    writer.progress(100).await;

    for _ in 0..2 {
        let learner = cluster.add_member(true).await;
        cluster.members[learner].start();
        cluster.promote(learner).await;
        cluster.wait_serving(learner).await;
        writer.progress(50).await;
    }
    cluster.assert_same_hash().await;

    for _ in 0..2 {
        cluster.remove_member(cluster.members.len() - 1).await;
        writer.progress(50).await;
    }
    let acknowledged = writer.finish_and_check(&endpoint, "grow").await;
    watch.finish_and_check(&acknowledged).await;
}

/// Catches a learner that serves requests which need a vote.
#[tokio::test(flavor = "multi_thread")]
async fn learner_serves_only_serializable_reads() {
    let mut cluster = Cluster::start(1).await;
    let learner = cluster.add_member(true).await;
    cluster.members[learner].start();
    let status = e2e::eventually(std::time::Duration::from_secs(20), || cluster.status(learner)).await;
    assert!(status.is_learner());

    let mut client = cluster.client_of(learner).await;
    let refused = client
        .put("key", "value", None)
        .await
        .expect_err("a learner takes no writes");
    assert!(
        refused
            .to_string()
            .contains("etcdserver: rpc not supported for learner"),
        "{refused}"
    );
    // The node refuses a put too, but only the gateway refuses this call.
    let refused = client.user_list().await.unwrap_err().to_string();
    assert!(refused.contains("not supported for learner"), "{refused}");
    let serializable = etcd_client::GetOptions::new().with_serializable();
    client
        .get("key", Some(serializable))
        .await
        .expect("a learner serves serializable reads");

    // By default only one learner is allowed.
    let url = "http://127.0.0.1:1".to_owned();
    let options = etcd_client::MemberAddOptions::new().with_is_learner();
    let mut client = cluster.client_of(0).await;
    let refused = client
        .member_add([url], Some(options))
        .await
        .expect_err("one learner at a time");
    assert!(
        refused
            .to_string()
            .contains("etcdserver: too many learner members in cluster"),
        "{refused}"
    );
}

/// Fault: a member whose second voter has not started yet counts as one that was bootstrapped alone by mistake.
#[tokio::test(flavor = "multi_thread")]
async fn a_growing_member_restarts_with_the_new_list() {
    let mut cluster = Cluster::start(1).await;
    cluster.add_member(false).await;
    let list = format!("--initial-cluster={}", cluster.initial_cluster());
    cluster.members[0].stop().await;
    cluster.members[0].replace_flag("initial-cluster", &[list]);
    cluster.members[0].start();
    cluster.wait_serving(0).await;
    cluster.members[1].start();
    cluster.wait_ready().await;
    cluster.assert_same_hash().await;
}
