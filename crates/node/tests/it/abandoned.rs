//! Writes whose callers have given up.

use crate::cluster::{Cluster, eventually, get, put};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn a_write_is_not_made_after_its_caller_has_given_up() {
    let mut cluster = Cluster::start(3).await;
    let survivor = cluster.leader().await;
    let others: Vec<u64> = (1..=3).filter(|id| *id != survivor.member_id().0).collect();
    put(&survivor, "a", "1").await.unwrap();
    for id in &others {
        cluster.stop(*id).await;
    }
    eventually("the end of leadership", async || survivor.leader().is_none()).await;

    // The first poll proposes the write, which then waits for a leader.
    let abandoned = tokio::time::timeout(Duration::ZERO, put(&survivor, "a", "2")).await;
    assert!(abandoned.is_err(), "{abandoned:?}");
    let restart = async {
        for id in others {
            cluster.run(id, |_| {});
        }
    };
    let (written, ()) = tokio::join!(put(&survivor, "b", "1"), restart);
    written.unwrap();
    assert_eq!(get(&survivor, "a").await, Ok(Some("1".into())));
}
