//! Members of different versions, which read different formats of the store.

use crate::cluster::{Cluster, eventually, get_local, put, within};
use model::pb::etcdserverpb as pb;
use model::{MemberId, Revision, RevisionKey};
use node::{Caller, Handle, Options};
use std::time::Duration;
use storage::ColumnFamily;

/// Returns 0 for a store that has not committed anything yet.
fn format(node: &Handle) -> u8 {
    let head = node.view().snapshot().get(ColumnFamily::Meta, b"mvcc/head");
    head.unwrap().map_or(0, |head| head[0])
}

/// Member 3 stands for an earlier version, which never changes its format.
fn options(options: &mut Options) {
    options.snapshot_count = 10;
    options.snapshot_catchup_entries = 5;
    options.keep_cluster_version = options.bootstrap.member() == MemberId(3);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_version_gets_a_snapshot_in_its_format() {
    let mut cluster = Cluster::start_with(3, options).await;
    eventually("the newest format", async || {
        put(cluster.node(1), "key", "first").await.is_ok()
            && [1, 2].map(|id| format(cluster.node(id))) == [3, 3]
    })
    .await;
    cluster.stop(3).await;
    cluster.net.earlier_versions.lock().insert(3);
    let leader = cluster.leader().await;
    let mut revision = 0;
    for number in 0..100 {
        revision = put(&leader, "key", &number.to_string()).await.unwrap();
    }
    let compaction = pb::CompactionRequest {
        revision: revision - 50,
        physical: true,
    };
    within(leader.compact(compaction, &Caller::anonymous()))
        .await
        .unwrap();

    let earlier = cluster.run(3, options);
    eventually("the snapshot", async || {
        get_local(&earlier, "key").await.as_deref() == Some("99")
    })
    .await;
    assert_eq!((format(&leader), format(&earlier)), (3, 2));
    for back in 0..50 {
        let at = |node: &Handle| node.view().version_at(b"key", revision - back).unwrap().unwrap();
        assert_eq!(at(&earlier), at(&leader));
    }
    let hash = async |node: &Handle| {
        within(node.hash_kv(Revision(revision), &Caller::anonymous()))
            .await
            .unwrap()
            .hash
    };
    eventually("equal hashes", async || {
        hash(&earlier).await == hash(&leader).await
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_format_changes_only_when_all_members_can_read_it() {
    let mut cluster = Cluster::start_with(3, |options| options.keep_cluster_version = true).await;
    cluster.net.earlier_versions.lock().insert(2);
    // Member 1 must not change while member 2 is earlier. Member 2 itself sees only newer members, and marks the time.
    for id in [1, 2] {
        cluster.stop(id).await;
        within(cluster.run(id, |_| {}).ready()).await;
    }
    let has_changed =
        async |id| put(cluster.node(id), "key", "value").await.is_ok() && format(cluster.node(id)) == 3;
    eventually("the format of member 2", async || has_changed(2).await).await;
    assert!(!has_changed(1).await);
    cluster.net.earlier_versions.lock().clear();
    eventually("the format of member 1", async || has_changed(1).await).await;
    assert!(!has_changed(3).await);
}

/// No entry follows the compaction, so no regular flush makes it durable.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_member_frees_compacted_history() {
    let cluster = Cluster::start_with(1, |options| {
        options.flush_age = Duration::from_secs(3600);
    })
    .await;
    let node = cluster.node(1);
    eventually("the newest format", async || {
        put(node, "key", "first").await.is_ok() && format(node) == 3
    })
    .await;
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
    within(node.compact(compaction, &Caller::anonymous()))
        .await
        .unwrap();
    eventually("the purge", async || stored() == 1).await;
}
