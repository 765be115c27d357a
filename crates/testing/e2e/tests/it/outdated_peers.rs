//! Members whose peers run a release before 0.6. A small server stands in for such a peer, and only reports its version.

use e2e::{Cluster, Member};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

const ADVICE: &str = "upgrade all members to 0.6 first";

/// Stops the member, and responds on its peer port as 0.5 does.
async fn replace_with_old_release(member: &mut Member, cluster_id: u64) -> JoinHandle<()> {
    member.stop().await;
    let listener = TcpListener::bind(("127.0.0.1", member.peer_port)).await.unwrap();
    let body = r#"{"etcdserver":"3.7.1","etcdcluster":"3.7.0","storage":"3.7.0","quorate":"0.5.0"}"#;
    let response = format!(
        "HTTP/1.1 200 OK\r\nx-etcd-cluster-id: {cluster_id:x}\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            let response = response.clone();
            tokio::spawn(async move {
                let mut request = [0; 4096];
                if socket.read(&mut request).await.is_ok() && request.starts_with(b"GET /version ") {
                    let _ = socket.write_all(response.as_bytes()).await;
                }
            });
        }
    })
}

/// Fault: an outdated peer stops a member that has a quorum or is running, or a member waits for such peers without a word.
#[tokio::test]
async fn only_a_starting_member_that_needs_outdated_peers_exits() {
    let mut cluster = Cluster::start(3).await;
    let status = cluster.status(0).await.unwrap();
    let cluster_id = status.header().unwrap().cluster_id();
    let _third = replace_with_old_release(&mut cluster.members[2], cluster_id).await;
    cluster.members[0].stop().await;
    cluster.members[0].start();
    cluster.members[0].wait_for_log(ADVICE).await;
    cluster.wait_serving(0).await;

    let _second = replace_with_old_release(&mut cluster.members[1], cluster_id).await;
    let member = &mut cluster.members[0];
    e2e::eventually(Duration::from_secs(60), async || {
        anyhow::ensure!(member.log().matches(ADVICE).count() == 2);
        Ok(())
    })
    .await;
    member.stop().await;
    assert!(member.log().contains("received signal"), "{}", member.log_tail());

    member.start();
    assert_eq!(member.wait(Duration::from_secs(60)).await.code(), Some(1));
    assert!(
        member.log().contains("there is no quorum without"),
        "{}",
        member.log_tail()
    );
}
