//! The recipes during failures.

use crate::rust_client::world::{Store, shown, soon, stored, until};
use e2e::{Cluster, Network, TcpProxy, inside};
use prerequisites::needs;
use quorate_client::{Client, Error, Event};
use std::process::Command;
use std::time::Duration;

on_each_store!(
    a_login_from_before_a_restore_is_replaced,
    an_outage_longer_than_the_ttl_ends_only_locks,
    a_cut_off_client_catches_up_after_a_compaction,
    a_restore_leaves_nobody_waiting
);

#[needs(namespaces)]
#[tokio::test]
async fn one_failed_member_of_quorate_costs_nothing() {
    fail_one_member(
        Store::Quorate,
        "rust_client::faults::one_failed_member_of_quorate_costs_nothing",
    )
    .await;
}

#[needs(etcd, namespaces)]
#[tokio::test]
async fn one_failed_member_of_etcd_costs_nothing() {
    fail_one_member(
        Store::Etcd,
        "rust_client::faults::one_failed_member_of_etcd_costs_nothing",
    )
    .await;
}

async fn fail_one_member(store: Store, test: &str) {
    if inside(test) {
        let mut cluster = store.prepare(3);
        let network = Network::around(&mut cluster).unwrap();
        cluster.start_all();
        for fault in ["kill", "freeze", "partition"] {
            cluster.wait_ready().await;
            let failed = cluster.leader().await;
            let mut endpoints = cluster.endpoints();
            endpoints.rotate_left(failed);
            // Unlike `Client::connect`, this begins with the first endpoint.
            let client = rpc_client::Client::connect(rpc_client::Options {
                endpoints: endpoints.clone(),
                ..Default::default()
            });
            let client = Client::from(client.await.unwrap()).with_ttl(Duration::from_secs(20));
            let (me, guard) = (
                client.register("s/me", fault).await.unwrap(),
                client.lock("job").await.unwrap(),
            );
            let (cache, mut events) = (
                client.cache("s/").await.unwrap(),
                client.watch_prefix("s/").await.unwrap(),
            );
            match fault {
                "kill" => cluster.members[failed].kill(),
                "freeze" => cluster.members[failed].pause(),
                _ => network.isolate(failed),
            }
            let other = Client::connect(&endpoints[1..]).await.unwrap();
            let other = Client::from(other.raw().with_timeout(Some(Duration::from_secs(1))));
            let work = async {
                until(async || other.delete("s/me").await.is_ok()).await;
                assert!(matches!(events.next().await, Some(Ok(Event::Delete(_)))));
                let Some(Ok(Event::Put(again))) = events.next().await else {
                    panic!("not registered again")
                };
                until(async || {
                    cache.snapshot().revision() >= again.revision() && cache.staleness().is_none()
                })
                .await;
            };
            soon(guard.run(work)).await.unwrap();
            guard.unlock().await.unwrap();
            me.deregister().await.unwrap();
            match fault {
                "kill" => cluster.members[failed].start(),
                "freeze" => cluster.members[failed].resume(),
                _ => network.heal(),
            }
        }
    }
}

async fn an_outage_longer_than_the_ttl_ends_only_locks(store: Store) {
    let (mut cluster, client) = store.start().await;
    let client = client.with_ttl(Duration::from_secs(5));
    let (me, guard) = (
        client.register("s/me", "a").await.unwrap(),
        client.lock("job").await.unwrap(),
    );
    let (cache, mut events) = (
        client.cache("s/").await.unwrap(),
        client.watch_prefix("s/").await.unwrap(),
    );
    let rival = client.clone();
    let waiter = tokio::spawn(async move { rival.lock("job").await });
    until(async || stored(&cluster, "job/").await.len() == 2).await;

    cluster.members[0].kill();
    assert!(matches!(
        soon(guard.run(std::future::pending::<()>())).await,
        Err(Error::LockLost)
    ));
    drop(guard);
    until(async || !me.state().is_registered() && cache.staleness().is_some()).await;
    assert_eq!(shown(&cache.snapshot()), ["s/me=a"]);

    cluster.members[0].start();
    until(async || me.state().is_registered() && cache.staleness().is_none()).await;
    soon(waiter)
        .await
        .unwrap()
        .unwrap()
        .put("s/next", "")
        .await
        .unwrap();
    assert_eq!(
        soon(events.next()).await.unwrap().unwrap().key_value().key(),
        b"s/next",
        "the old lease was given up"
    );
}

async fn a_cut_off_client_catches_up_after_a_compaction(store: Store) {
    let (cluster, direct) = store.start().await;
    let proxy = TcpProxy::start(cluster.members[0].client_port).await;
    let client = Client::connect([format!("127.0.0.1:{}", proxy.port)])
        .await
        .unwrap()
        .with_ttl(Duration::from_secs(5));
    direct.put("s/gone", "last").await.unwrap();
    let (me, guard) = (
        client.register("me", "a").await.unwrap(),
        client.lock("job").await.unwrap(),
    );
    let (cache, mut events) = (
        client.cache("s/").await.unwrap(),
        client.watch_prefix("s/").await.unwrap(),
    );
    let mut updates = cache.updates();
    updates.next().await;

    proxy.stall(true);
    assert!(
        matches!(soon(guard.run(direct.lock("job"))).await, Err(Error::LockLost)),
        "two holders"
    );
    until(async || cache.staleness().is_some() && stored(&cluster, "me").await.is_empty()).await;
    direct.delete("s/gone").await.unwrap();
    cluster
        .client()
        .await
        .compact(direct.put("s/new", "").await.unwrap(), None)
        .await
        .unwrap();
    proxy.cut();
    proxy.stall(false);

    until(async || me.state().is_registered() && cache.staleness().is_none()).await;
    assert_eq!(stored(&cluster, "me").await, ["me=a"]);
    let changes = updates.next().await.unwrap().events;
    assert!(
        matches!(&changes[..], [Event::Delete(gone), Event::Put(_)] if gone.value() == b"last"),
        "{changes:?}"
    );
    assert!(matches!(soon(events.next()).await, Some(Err(Error::HistoryLost))));
}

pub(crate) async fn restore(store: Store, cluster: &mut Cluster) {
    let (initial, file) = (cluster.initial_cluster(), cluster.dir().join("snapshot"));
    let member = &mut cluster.members[0];
    member.kill();
    std::fs::remove_dir_all(member.data_dir()).unwrap();
    let mut command = Command::new(store.tool("utl"));
    command
        .args(["snapshot", "restore"])
        .arg(file)
        .arg("--data-dir")
        .arg(member.data_dir());
    command.args([
        "--name",
        &member.name,
        "--initial-cluster",
        &initial,
        "--initial-cluster-token=test",
    ]);
    let output = command
        .args(["--initial-advertise-peer-urls", &member.peer_url()])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    // The client must notice reused revisions by itself, because etcd doesn't tell it.
    member.set_env(&[("QUORATE_UNSAFE_ALLOW", "keep-revision")]);
    member.start();
    cluster.wait_ready().await;
}

async fn a_restore_leaves_nobody_waiting(store: Store) {
    let (mut cluster, client) = store.start().await;
    let mut proxy = cluster.members[0].grpc_proxy(&[]);
    proxy.set_binary(&e2e::server_binary());
    proxy.start();
    client.put("s/kept", "").await.unwrap();
    cluster.members[0].save_snapshot(&cluster.dir().join("snapshot"));
    let (_me, guard) = (
        client.register("s/me", "a").await.unwrap(),
        client.lock("job").await.unwrap(),
    );
    let mut overtaken = client.watch("s/lost").await.unwrap();
    for _ in 0..10 {
        client.put("s/lost", "before").await.unwrap();
        overtaken.next().await.unwrap().unwrap();
    }
    until(async || Client::connect([proxy.endpoint()]).await.is_ok()).await;
    let proxied = Client::connect([proxy.endpoint()]).await.unwrap();
    let quiet = [
        client.watch("quiet").await.unwrap(),
        proxied.watch("quiet").await.unwrap(),
    ];
    let cache = client.cache("s/").await.unwrap();

    restore(store, &mut cluster).await;
    for mut events in quiet {
        assert!(matches!(soon(events.next()).await, Some(Err(Error::HistoryLost))));
    }
    soon(guard.lost()).await;
    until(async || shown(&cache.snapshot()) == ["s/kept=", "s/me=a"]).await;
    // This watch is not read until the cluster has passed its revision again.
    for _ in 0..20 {
        client.put("s/lost", "after").await.unwrap();
    }
    assert!(matches!(
        soon(overtaken.next()).await,
        Some(Err(Error::HistoryLost))
    ));
}

async fn a_login_from_before_a_restore_is_replaced(store: Store) {
    let (mut cluster, _) = store.start().await;
    cluster.members[0].save_snapshot(&cluster.dir().join("snapshot"));
    let enable_auth = async |cluster: &Cluster| {
        let mut root = cluster.client().await;
        root.user_add("root", "secret", None).await.unwrap();
        root.user_grant_role("root", "root").await.unwrap();
        root.auth_enable().await.unwrap();
    };
    for _ in 0..50 {
        cluster.client().await.put("lost", "", None).await.unwrap();
    }
    enable_auth(&cluster).await;
    let credentials = Some(("root".into(), "secret".into()));
    let options = quorate_client::Options {
        endpoints: cluster.endpoints(),
        credentials,
        ..Default::default()
    };
    let client = Client::connect_with(options).await.unwrap();
    let mut events = client.watch("quiet").await.unwrap();

    restore(store, &mut cluster).await;
    enable_auth(&cluster).await;
    if let Store::Quorate = store {
        // It rejects the token instead of letting the call time out, which helps every library.
        assert_eq!(client.get("lost").await.unwrap(), None);
    }
    assert!(matches!(soon(events.next()).await, Some(Err(Error::HistoryLost))));
}
