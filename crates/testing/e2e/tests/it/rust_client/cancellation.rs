//! Cancels each recipe at each of its await points.

use crate::rust_client::world::{FOREVER, Store, soon, stored, until};
use quorate_client::Client;
use rpc_client::{Election, Mutex, Session};
use std::collections::BTreeMap;
use std::task::Poll;
use std::time::Duration;

on_each_store!(
    canceled_recipes_leave_nothing_behind,
    calls_that_share_a_session_leave_only_granted_keys,
    canceled_reads_of_a_stream_lose_nothing
);

/// Drops a future at an await point: for even `point`s when it starts to wait, and for odd ones when it is woken.
async fn cancel_at<T>(point: usize, future: impl Future<Output = T>) -> Option<T> {
    let (mut future, mut passed) = (Box::pin(future), 0);
    soon(std::future::poll_fn(|context| {
        if passed > point {
            return Poll::Ready(None);
        }
        passed += 2;
        match future.as_mut().poll(context) {
            Poll::Pending if passed == point + 2 => Poll::Ready(None),
            polled => polled.map(Some),
        }
    }))
    .await
}

/// Tries later and later points, until `completes` returns true.
async fn at_every_point(mut completes: impl AsyncFnMut(usize) -> bool) {
    let mut point = 0;
    while !completes(point).await {
        point += 1;
    }
    assert!(point > 0, "nothing was canceled");
}

/// Holds the lock until the next caller has had time to queue up.
async fn hold_briefly(client: &Client) {
    let guard = soon(client.lock("x/lock")).await.unwrap();
    tokio::spawn(async move {
        tokio::time::sleep(Duration::from_millis(50)).await;
        drop(guard);
    });
}

async fn canceled_recipes_leave_nothing_behind(store: Store) {
    let (cluster, client) = store.start().await;
    for recipe in 0..5 {
        at_every_point(async |point| {
            if recipe < 2 {
                hold_briefly(&client).await;
            }
            let call = async {
                match recipe {
                    0 => client.lock("x/lock").await?.unlock().await,
                    1 => client.campaign("x/lock", "a").await?.proclaim("b").await,
                    2 => client.try_lock("x/lock").await.map(drop),
                    3 => client.register("x/service", "a").await?.deregister().await,
                    _ => client.config::<BTreeMap<String, String>>("y/").await.map(drop),
                }
            };
            let completed = cancel_at(point, call).await.map(Result::unwrap);
            until(async || stored(&cluster, "x/").await.is_empty()).await;
            completed.is_some()
        })
        .await;
    }
    until(async || {
        let (_, metrics) = e2e::get(cluster.members[0].client_port, "/metrics")
            .await
            .unwrap();
        metrics.contains("etcd_debugging_mvcc_watcher_total 0\n") && stored(&cluster, "x/").await.is_empty()
    })
    .await;
}

async fn calls_that_share_a_session_leave_only_granted_keys(store: Store) {
    let (cluster, client) = store.start().await;
    let session = Session::begin(client.raw(), FOREVER.as_secs() as i64)
        .await
        .unwrap();
    at_every_point(async |point| {
        hold_briefly(&client).await;
        let call = async { Mutex::lock(&session, "x/lock").await?.unlock().await };
        let completed = cancel_at(point, call).await.map(Result::unwrap);

        // Neither the cleanup of an earlier call nor that of a later one may take the key of the call in between.
        hold_briefly(&client).await;
        cancel_at(point, Election::campaign(&session, "x/lock", "old".into())).await;
        let won = soon(Election::campaign(&session, "x/lock", "new".into()))
            .await
            .unwrap();
        cancel_at(point, Mutex::lock(&session, "x/lock")).await;
        assert!(client.try_lock("x/lock").await.unwrap().is_none());
        assert_eq!(
            stored(&cluster, "x/").await,
            [format!("x/lock/{:x}=new", session.lease())]
        );
        won.resign().await.unwrap();
        until(async || stored(&cluster, "x/").await.is_empty()).await;
        completed.is_some()
    })
    .await;

    drop(Mutex::lock(&session, "x/lock").await.unwrap());
    assert!(
        client.try_lock("x/lock").await.unwrap().is_none(),
        "dropping a Mutex has released it"
    );
}

async fn canceled_reads_of_a_stream_lose_nothing(store: Store) {
    let (mut cluster, client) = store.start().await;
    let mut events = client.watch("key").await.unwrap();
    for number in 0..10 {
        if number == 5 {
            cluster.members[0].kill();
            cluster.members[0].start();
            cluster.wait_ready().await;
        }
        cluster
            .client()
            .await
            .put("key", number.to_string(), None)
            .await
            .unwrap();
        let event = loop {
            if let Some(event) = cancel_at(1, events.next()).await {
                break event.unwrap().unwrap();
            }
        };
        assert_eq!(event.key_value().text(), number.to_string());
    }
}
