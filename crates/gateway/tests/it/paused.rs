//! Clients that stop reading keep no view of the store, and get everything when they continue.

use crate::support::{Server, put, range, within};
use futures::TryStreamExt;
use model::pb::etcdserverpb as pb;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Puts a value of 1 MB, and returns the revision.
async fn put_large(server: &Server, key: String) -> i64 {
    let request = pb::PutRequest {
        key: key.into(),
        value: vec![0; 1_000_000].into(),
        ..Default::default()
    };
    let response = server.kv().await.put(request).await.unwrap();
    response.into_inner().header.unwrap().revision
}

async fn dropped(view: Weak<mvcc::View>) {
    while view.strong_count() > 0 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test]
async fn a_paused_range_stream_keeps_no_view() {
    let server = Server::start().await;
    for key in 0..12 {
        put_large(&server, format!("k{key}")).await;
    }
    let mut client = server.kv().await;
    let mut chunks = client.range_stream(range("k", "l")).await.unwrap().into_inner();
    let first = chunks.try_next().await.unwrap().unwrap();
    // The server fills the connection's buffers meanwhile, so it may take several views.
    for _ in 0..20 {
        let view = Arc::downgrade(&server.node.view());
        server.kv().await.put(put("k99", "later")).await.unwrap();
        within(dropped(view)).await;
    }
    let mut all: Vec<_> = chunks.try_collect().await.unwrap();
    all.push(first);
    let keys = all
        .into_iter()
        .map(|chunk| chunk.range_response.unwrap().kvs.len());
    assert_eq!(keys.sum::<usize>(), 12);
    server.stop().await;
}

#[tokio::test]
async fn a_paused_snapshot_gives_up_its_view_when_much_history_is_compacted() {
    let contents = || (0..=u8::MAX).map(|byte| vec![byte; 40_001]);
    let (views, view) = std::sync::mpsc::channel();
    let dir = tempfile::tempdir().unwrap();
    let mut options = gateway::Options {
        resources: gateway::Resources {
            snapshot_writer: Some(Arc::new(move |source| {
                views.send(Arc::downgrade(&source.view)).unwrap();
                Ok(gateway::Backup {
                    bytes: 256 * 40_001,
                    write: Box::new(move |out| {
                        let _view = source.view;
                        contents().try_for_each(|part| out.write_all(&part))
                    }),
                })
            })),
            ..Default::default()
        },
        ..Default::default()
    };
    options.resources.data_dir = dir.path().to_owned();
    let server = Server::with(options).await;
    let mut client = server.maintenance().await;
    let blobs = client
        .snapshot(pb::SnapshotRequest {})
        .await
        .unwrap()
        .into_inner();
    let view = view.recv().unwrap();
    let mut revision = 0;
    for _ in 0..12 {
        revision = put_large(&server, "k".to_owned()).await;
    }
    assert!(view.strong_count() > 0);
    let compaction = pb::CompactionRequest {
        revision,
        physical: true,
    };
    server.kv().await.compact(compaction).await.unwrap();
    within(dropped(view)).await;
    let mut blobs: Vec<_> = blobs
        .map_ok(|response| response.blob)
        .try_collect()
        .await
        .unwrap();
    assert_eq!(blobs.pop().unwrap().len(), 32);
    assert!(blobs.concat() == contents().collect::<Vec<_>>().concat());
    server.stop().await;
}
