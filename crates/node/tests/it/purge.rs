//! The space of compacted history returns to the file system.

use crate::cluster::{Cluster, eventually, put, within};
use model::pb::etcdserverpb as pb;
use model::{Revision, RevisionKey};
use node::Caller;
use std::time::Duration;
use storage::ColumnFamily;

/// No entry follows the compaction, so no regular flush makes it durable.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_member_frees_compacted_history() {
    let cluster = Cluster::start_with(1, |options| {
        options.flush_age = Duration::from_secs(3600);
    })
    .await;
    let node = cluster.node(1);
    eventually("a leader", async || put(node, "key", "first").await.is_ok()).await;
    let mut revision = 0;
    for _ in 0..20 {
        revision = put(node, "key", &"v".repeat(1 << 20)).await.unwrap();
    }
    let stored = || {
        let keys = (revision - 19..=revision).map(|main| {
            RevisionKey {
                main: Revision(main),
                sub: 0,
            }
            .encode()
        });
        keys.filter_map(|key| node.view().snapshot().get(ColumnFamily::Log, &key).unwrap())
            .count()
    };
    assert_eq!(stored(), 20);
    let compaction = pb::CompactionRequest {
        revision,
        physical: true,
    };
    within(node.keys().compact(compaction, &Caller::anonymous()))
        .await
        .unwrap();
    eventually("the purge", async || stored() == 1).await;
}
