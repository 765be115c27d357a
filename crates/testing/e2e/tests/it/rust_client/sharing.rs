//! Many handles of one client, and handles that are used in other ways than a tutorial does.

use crate::rust_client::faults::restore;
use crate::rust_client::relay::Relay;
use crate::rust_client::world::{FOREVER, Store, shown, soon, stored, until};
use e2e::{Cluster, Setup, TcpProxy};
use etcd_client::{DeleteOptions, Permission};
use futures::FutureExt;
use futures::future::{join_all, try_join_all};
use quorate_client::{Client, Error, Options, RegistrationState};

on_each_store!(
    handles_outnumber_the_streams_of_a_connection,
    a_deposed_leader_knows_in_any_style_of_use,
    a_busy_watch_holds_up_no_lock_renewal_or_call,
    a_cache_resumes_after_a_restart,
    a_cache_notices_a_restore_that_it_slept_through,
    a_denied_handle_does_not_end_the_others
);

/// Returns the sum of the series of a metric.
async fn metric(cluster: &Cluster, name: &str) -> f64 {
    let page = e2e::get(cluster.members[0].client_port, "/metrics");
    let (_, page) = page.await.unwrap();
    page.lines()
        .filter(|line| line.starts_with(name))
        .map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap())
        .sum()
}

async fn handles_outnumber_the_streams_of_a_connection(store: Store) {
    let mut cluster = store.prepare_from(Setup::default().flag("--max-concurrent-streams=8"), 1);
    cluster.start_all();
    cluster.wait_ready().await;
    let client = Client::connect(cluster.endpoints()).await.unwrap();
    let client = client.with_ttl(FOREVER);
    let mut unread = client.watch("large").await.unwrap();
    let watches = (0..40).map(|_| client.watch("key"));
    let mut watches = soon(try_join_all(watches)).await.unwrap();
    let registrations = (0..40).map(|number| client.register(format!("s/{number}"), ""));
    let _registrations = soon(try_join_all(registrations)).await.unwrap();
    let mut leases = Vec::from_iter((1..40).map(|id| client.raw().keep_alive(id)));
    let renewals = soon(try_join_all(leases.iter_mut().map(|lease| lease.next())));
    assert!(renewals.await.unwrap().iter().all(Option::is_none));

    // More than the client holds for a watch.
    for number in 0..8 {
        until(async || client.put("large", vec![number; 1 << 20]).await.is_ok()).await;
    }
    for value in ["before", "after"] {
        cluster.client().await.put("key", value, None).await.unwrap();
        for events in &mut watches {
            let event = soon(events.next()).await.unwrap().unwrap();
            assert_eq!(event.key_value().text(), value);
        }
        if value == "before" {
            cluster.members[0].kill();
            cluster.members[0].start();
            cluster.wait_ready().await;
        }
    }
    let written = cluster.client().await.get("large", None).await.unwrap();
    for version in 1..=written.kvs()[0].version() {
        let event = soon(unread.next()).await.unwrap().unwrap();
        assert_eq!(event.key_value().version(), version);
    }
}

async fn a_deposed_leader_knows_in_any_style_of_use(store: Store) {
    let (cluster, client) = store.start().await;
    let guards = ["x/asks", "x/steps", "x/selects"].map(|name| client.lock(name));
    let guards = try_join_all(guards).await.unwrap();
    assert!(guards.iter().all(|guard| guard.is_held()));
    let all = Some(DeleteOptions::new().with_prefix());
    cluster.client().await.delete("x/", all).await.unwrap();
    until(async || !guards[0].is_held()).await;
    until(async || guards[1].run(async {}).await.is_err()).await;
    until(async || guards[2].lost().now_or_never().is_some()).await;
}

/// Fault: the deletion of a lock's key, or a renewal, waits behind the events of a watch.
async fn a_busy_watch_holds_up_no_lock_renewal_or_call(store: Store) {
    const FLOOD: &str = "this takes for ever to arrive";
    let (cluster, direct) = store.start().await;
    let relay = Relay::start(&cluster, FLOOD).await;
    let client = Client::connect([relay.endpoint()]).await.unwrap();
    let client = client.with_ttl(FOREVER);
    let _events = client.watch("documents").await.unwrap();
    let guard = client.lock("job").await.unwrap();
    let key = direct.list("job/").await.unwrap().iter().next().cloned().unwrap();

    direct.put("documents", FLOOD).await.unwrap();
    until(async || relay.is_clogged()).await;
    let mut renewals = client.raw().keep_alive(key.lease().unwrap());
    assert!(soon(renewals.next()).await.unwrap().is_some());
    guard.put("result", "").await.unwrap();
    direct.delete(key.key()).await.unwrap();
    soon(guard.lost()).await;
}

/// Fault: each lease is revoked over a connection of its own, or one that is still in use goes with the others.
#[tokio::test]
async fn the_end_of_a_runtime_revokes_all_its_leases_over_one_connection() {
    let (cluster, _) = Store::Quorate.start().await;
    let relay = Relay::start(&cluster, "is never sent").await;
    for (keeps_a_lock, mut builder) in [
        (false, tokio::runtime::Builder::new_current_thread()),
        (false, tokio::runtime::Builder::new_multi_thread()),
        (true, tokio::runtime::Builder::new_current_thread()),
        (true, tokio::runtime::Builder::new_multi_thread()),
    ] {
        let (endpoint, before) = (relay.endpoint(), relay.connections());
        let main = async move {
            let client = Client::connect([endpoint]).await.unwrap().with_ttl(FOREVER);
            let both = (0..150).map(|number| {
                let (client, name) = (&client, format!("x/{number}"));
                async move { tokio::try_join!(client.register(&name, ""), client.lock(&name)) }
            });
            for (registration, guard) in try_join_all(both).await.unwrap() {
                tokio::spawn(async move { (guard.lost().await, registration) });
            }
            match keeps_a_lock {
                true => Some(client.lock(&format!("x/kept{before}")).await.unwrap()),
                false => None,
            }
        };
        let program = std::thread::spawn(move || builder.enable_all().build().unwrap().block_on(main));
        let kept = tokio::task::spawn_blocking(|| program.join().unwrap());
        let kept = kept.await.unwrap();
        until(async || stored(&cluster, "x/").await.len() == usize::from(keeps_a_lock)).await;
        assert_eq!(relay.connections() - before, 2);
        tokio::task::spawn_blocking(|| drop(kept)).await.unwrap();
        until(async || stored(&cluster, "x/").await.is_empty()).await;
    }
}

async fn a_cache_resumes_after_a_restart(store: Store) {
    let (mut cluster, client) = store.start().await;
    for number in 0..20 {
        client.put(format!("c/{number}"), [0; 50_000]).await.unwrap();
    }
    let cache = client.cache("c/").await.unwrap();
    client.delete("c/0").await.unwrap();
    until(async || cache.snapshot().len() == 19).await;
    cluster.members[0].kill();
    until(async || cache.staleness().is_some()).await;
    cluster.members[0].start();
    cluster.wait_ready().await;
    cluster.client().await.put("c/new", "", None).await.unwrap();
    until(async || cache.snapshot().len() == 20 && cache.staleness().is_none()).await;
    let sent = metric(&cluster, "etcd_network_client_grpc_sent_bytes_total").await;
    assert!((1.0..500_000.0).contains(&sent), "{sent} bytes");
}

/// Each cache differs from the restored cluster in another way, and that has passed the revision of all of them.
async fn a_cache_notices_a_restore_that_it_slept_through(store: Store) {
    let (mut cluster, direct) = store.start().await;
    for key in ["deleted/a", "deleted/b", "added/a", "changed/a"] {
        direct.put(key, "saved").await.unwrap();
    }
    cluster.members[0].save_snapshot(&cluster.dir().join("snapshot"));
    direct.put("rewritten/a", "before").await.unwrap();
    direct.put("rewritten/b", "after").await.unwrap();
    direct.put("large/a", [0; 10_000]).await.unwrap();
    direct.delete("deleted/a").await.unwrap();
    direct.put("lost/a", "").await.unwrap();
    let proxy = TcpProxy::start(cluster.members[0].client_port).await;
    let client = Client::connect([format!("127.0.0.1:{}", proxy.port)])
        .await
        .unwrap();
    let prefixes = ["rewritten/", "large/", "deleted/", "lost/", "added/", "changed/"];
    let caches = try_join_all(prefixes.map(|prefix| client.cache(prefix)))
        .await
        .unwrap();

    proxy.stall(true);
    restore(store, &mut cluster).await;
    let mut writer = cluster.client().await;
    for key in [
        "rewritten/a",
        "rewritten/b",
        "large/a",
        "added/b",
        "changed/a",
        "other",
    ] {
        writer.put(key, "after", None).await.unwrap();
    }
    proxy.cut();
    proxy.stall(false);
    for (prefix, cache) in prefixes.into_iter().zip(caches) {
        let expected = stored(&cluster, prefix).await;
        until(async || shown(&cache.snapshot()) == expected && cache.staleness().is_none()).await;
    }
}

async fn a_denied_handle_does_not_end_the_others(store: Store) {
    let (cluster, _) = store.start().await;
    let mut root = cluster.client().await;
    for name in ["root", "shop"] {
        root.role_add(name).await.unwrap();
        root.user_add(name, "secret", None).await.unwrap();
        root.user_grant_role(name, name).await.unwrap();
    }
    for key in ["denied", "kept"] {
        let permission = Permission::read_write(key);
        root.role_grant_permission("shop", permission).await.unwrap();
    }
    let connect = |user: &str| {
        Client::connect_with(Options {
            endpoints: cluster.endpoints(),
            credentials: Some((user.into(), "secret".into())),
            ..Options::default()
        })
    };
    // The stream of this watch has no token, so the next watch needs another.
    let client = connect("shop").await.unwrap();
    let mut early = client.watch("kept").await.unwrap();
    root.auth_enable().await.unwrap();
    let mut late = client.watch("kept").await.unwrap();
    let client = client.with_ttl(FOREVER);
    let denied = client.register("denied", "").await.unwrap();
    let mut leases = Vec::new();
    let _kept = client.register("kept", "").await.unwrap();
    for key in ["denied", "kept"] {
        let lease = client.get(key).await.unwrap().unwrap().lease().unwrap();
        leases.push(client.raw().keep_alive(lease));
    }

    let login = etcd_client::ConnectOptions::new().with_user("root", "secret");
    let root = etcd_client::Client::connect(cluster.endpoints(), Some(login));
    let mut root = root.await.unwrap();
    root.role_revoke_permission("shop", "denied", None).await.unwrap();
    let renewals = soon(join_all(leases.iter_mut().map(|lease| lease.next()))).await;
    assert!(matches!(renewals[1], Ok(Some(_))), "{renewals:?}");
    assert!(soon(late.next()).await.unwrap().is_ok());
    match store {
        // It has canceled the watch without a user. It also checks permissions for open watches and for renewals.
        Store::Quorate => {
            assert!(renewals[0].is_err());
            until(async || {
                matches!(
                    denied.state(),
                    RegistrationState::Retrying(Error::PermissionDenied)
                )
            })
            .await;
        }
        Store::Etcd | Store::Etcd34 => assert!(soon(early.next()).await.unwrap().is_ok()),
    }
}

#[tokio::test]
async fn programs_spread_over_the_endpoints() {
    let (cluster, _) = Store::Quorate.start().await;
    let (other, _) = Store::Quorate.start().await;
    let endpoints = [cluster.endpoints(), other.endpoints()].concat();
    until(async || {
        let client = Client::connect(&endpoints).await.unwrap();
        _ = client.put("used", "").await;
        stored(&cluster, "used").await.len() + stored(&other, "used").await.len() == 2
    })
    .await;
}
