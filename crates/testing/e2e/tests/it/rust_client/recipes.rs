//! The recipes on a healthy cluster.

use crate::rust_client::world::{FOREVER, Store, shown, soon, stored, until};
use e2e::Process;
use etcd_client::{DeleteOptions, Txn, TxnOp};
use quorate_client::{Client, Error, Event, Options, RegistrationState};
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

on_each_store!(
    keys_are_read_written_and_watched,
    waiters_are_served_in_order_behind_the_tool,
    a_lost_lock_stops_its_work_and_its_writes,
    a_registration_returns_but_does_not_fight,
    caches_and_settings_show_only_whole_valid_revisions,
    one_login_serves_all_registrations
);

async fn keys_are_read_written_and_watched(store: Store) {
    let (mut cluster, client) = store.start().await;
    let mut events = client.watch_prefix("").await.unwrap();
    assert!(client.compare_and_swap("a", None, "1").await.unwrap());
    assert!(!client.compare_and_swap("a", None, "no").await.unwrap());
    let first = client.get("a").await.unwrap().unwrap();
    assert!(client.compare_and_swap("a", Some(&first), "2").await.unwrap());
    assert!(!client.compare_and_swap("a", Some(&first), "no").await.unwrap());
    assert!(client.delete("a").await.unwrap() && !client.delete("a").await.unwrap());
    assert_eq!(events.next().await.unwrap().unwrap(), Event::Put(first));
    assert!(
        matches!(events.next().await, Some(Ok(Event::Put(kv))) if kv.value() == b"2" && kv.version() == 2)
    );
    assert!(matches!(events.next().await, Some(Ok(Event::Delete(kv))) if kv.key() == b"a"));

    cluster
        .client()
        .await
        .compact(client.put("b", "").await.unwrap(), None)
        .await
        .unwrap();
    let mut late = client.watch_prefix_after("", 1).await.unwrap();
    assert!(matches!(soon(late.next()).await, Some(Err(Error::HistoryLost))));
    assert!(late.next().await.is_none());
    assert!(matches!(
        client.watch_prefix_after("", 99).await,
        Err(Error::HistoryLost)
    ));

    cluster.members[0].pause();
    let hasty = Client::from(client.raw().with_timeout(Some(Duration::from_millis(200))));
    until(async || matches!(hasty.put("c", "").await, Err(Error::UnknownOutcome(_)))).await;
    cluster.members[0].kill();
    assert!(matches!(hasty.get("c").await, Err(Error::Unavailable(_))));
}

/// With etcd, the tool is etcdctl, which uses the Go client's lock.
async fn waiters_are_served_in_order_behind_the_tool(store: Store) {
    let (cluster, client) = store.start().await;
    let mut command = Command::new(store.tool("ctl"));
    command.args(["--endpoints", &cluster.endpoints()[0], "lock", "job"]);
    let tool = Process::start(&mut command, cluster.dir().join("tool.log")).unwrap();
    until(async || stored(&cluster, "job/").await.len() == 1).await;
    assert!(client.try_lock("job").await.unwrap().is_none());

    let mut waiters = Vec::new();
    for number in 0..4 {
        let client = client.clone();
        waiters.push(tokio::spawn(async move {
            client.campaign("job", number.to_string()).await
        }));
        until(async || stored(&cluster, "job/").await.len() == number + 2).await;
    }
    assert!(
        client
            .lock_timeout("job", Duration::from_millis(50))
            .await
            .unwrap()
            .is_none()
    );
    let mut leaders = client.leaders("job").await.unwrap();
    assert_eq!(leaders.next().await.unwrap().unwrap().text(), "");
    tool.signal(rustix::process::Signal::TERM).unwrap();
    for number in 0..4 {
        let _guard = soon(waiters.remove(0)).await.unwrap().unwrap();
        assert_eq!(
            soon(leaders.next()).await.unwrap().unwrap().text(),
            number.to_string()
        );
        assert!(waiters.iter().all(|waiter| !waiter.is_finished()));
    }
    assert_eq!(soon(leaders.next()).await, Some(None));
}

async fn a_lost_lock_stops_its_work_and_its_writes(store: Store) {
    let (cluster, client) = store.start().await;
    let old = client.lock("job").await.unwrap();
    old.run(old.put("report", "old")).await.unwrap().unwrap();
    let work = async {
        cluster
            .client()
            .await
            .delete("job/", Some(DeleteOptions::new().with_prefix()))
            .await
            .unwrap();
        std::future::pending::<()>().await;
    };
    assert!(matches!(soon(old.run(work)).await, Err(Error::LockLost)));
    let new = client.try_lock("job").await.unwrap().unwrap();
    assert!(new.fencing_token() > old.fencing_token());
    new.put("report", "new").await.unwrap();
    assert!(matches!(old.put("report", "late").await, Err(Error::LockLost)));
    assert!(matches!(old.delete("report").await, Err(Error::LockLost)));
    assert!(matches!(old.unlock().await, Err(Error::LockLost)));
    assert_eq!(stored(&cluster, "report").await, ["report=new"]);
    new.unlock().await.unwrap();
}

async fn a_registration_returns_but_does_not_fight(store: Store) {
    let (cluster, client) = store.start().await;
    let mut operator = cluster.client().await;
    let first = client.register("web", "a").await.unwrap();
    assert_eq!(operator.delete("web", None).await.unwrap().deleted(), 1);
    until(async || stored(&cluster, "web").await == ["web=a"]).await;
    operator
        .lease_revoke(client.get("web").await.unwrap().unwrap().lease().unwrap())
        .await
        .unwrap();
    until(async || stored(&cluster, "web").await == ["web=a"]).await;
    first.set_value("b");
    until(async || stored(&cluster, "web").await == ["web=b"]).await;

    let second = client.register("web", "c").await.unwrap();
    until(async || matches!(first.state(), RegistrationState::Displaced(kv) if kv.value() == b"c")).await;
    second.deregister().await.unwrap();
    until(async || first.state().is_registered()).await;
    assert_eq!(stored(&cluster, "web").await, ["web=b"]);

    let _third = client.register("web", "d").await.unwrap();
    first.deregister().await.unwrap();
    assert_eq!(stored(&cluster, "web").await, ["web=d"]);
}

#[tokio::test]
async fn the_end_of_a_runtime_ends_its_registrations_and_locks() {
    let (cluster, _) = Store::Quorate.start().await;
    for (leaks_a_lease, mut builder) in [
        (false, tokio::runtime::Builder::new_current_thread()),
        (false, tokio::runtime::Builder::new_multi_thread()),
        (true, tokio::runtime::Builder::new_current_thread()),
        (true, tokio::runtime::Builder::new_multi_thread()),
    ] {
        let endpoints = cluster.endpoints();
        let main = async move {
            let client = Client::connect(endpoints).await.unwrap().with_ttl(FOREVER);
            if leaks_a_lease {
                std::mem::forget(client.register("static", "a").await.unwrap());
            }
            let _me = client.register("x/web", "a").await.unwrap();
            let guard = client.lock("x/job").await.unwrap();
            tokio::spawn(async move { guard.lost().await });
        };
        std::thread::spawn(move || builder.enable_all().build().unwrap().block_on(main))
            .join()
            .unwrap();
        assert_eq!(stored(&cluster, "x/").await, [""; 0]);
    }
}

async fn caches_and_settings_show_only_whole_valid_revisions(store: Store) {
    type Settings = BTreeMap<String, u32>;
    let (cluster, client) = store.start().await;
    let mut operator = cluster.client().await;
    let mut set_all = async |value: u32| {
        let puts: Vec<_> = (0..100)
            .map(|key| TxnOp::put(format!("c/{key}"), value.to_string(), None))
            .collect();
        operator.txn(Txn::new().and_then(puts)).await.unwrap();
    };
    set_all(0).await;
    let writes = async {
        for value in 1..=30 {
            set_all(value).await;
        }
    };
    let reads = async {
        let config = client.config::<Settings>("c/").await.unwrap();
        let mut updates = config.updates();
        loop {
            let settings = updates.next().await.unwrap().unwrap();
            assert_eq!(Vec::from_iter(settings.values()), [&settings["0"]; 100]);
            if settings["0"] == 30 {
                return (config, updates);
            }
        }
    };
    let ((), (config, mut updates)) = tokio::join!(writes, soon(reads));
    assert_eq!(
        shown(&client.list("c/").await.unwrap()),
        stored(&cluster, "c/").await
    );

    client.put("c/7", "many").await.unwrap();
    let at_startup = client.config::<Settings>("c/").await.err();
    for error in [
        at_startup,
        soon(updates.next()).await.unwrap().err(),
        config.error(),
    ] {
        assert!(matches!(error, Some(Error::InvalidSetting { key, .. }) if key == "c/7"));
    }
    assert_eq!(config.get()["7"], 30);
    client.put("c/7", "31").await.unwrap();
    assert_eq!(soon(updates.next()).await.unwrap().unwrap()["7"], 31);
    assert!(config.error().is_none());
}

async fn one_login_serves_all_registrations(store: Store) {
    let (cluster, _) = store.start().await;
    let mut root = cluster.client().await;
    for name in ["root", "shop"] {
        root.role_add(name).await.unwrap();
        root.user_add(name, "secret", None).await.unwrap();
        root.user_grant_role(name, name).await.unwrap();
    }
    root.role_grant_permission("shop", etcd_client::Permission::read_write("web/").with_prefix())
        .await
        .unwrap();
    let connect = |password: &str| {
        let credentials = Some(("shop".into(), password.into()));
        Client::connect_with(Options {
            endpoints: cluster.endpoints(),
            credentials,
            ..Options::default()
        })
    };
    let client = connect("secret").await.unwrap();
    root.auth_enable().await.unwrap();
    let all = (0..50).map(|number| client.register(format!("web/{number}"), ""));
    let _all = futures::future::try_join_all(all).await.unwrap();
    let (_, metrics) = e2e::get(cluster.members[0].client_port, "/metrics")
        .await
        .unwrap();
    let logins = metrics
        .lines()
        .find(|line| line.contains(r#"grpc_code="OK",grpc_method="Authenticate""#));
    assert!(logins.unwrap().ends_with(" 1"), "{logins:?}");

    assert!(matches!(connect("wrong").await, Err(Error::Unauthenticated(_))));
    let denied = [
        client.register("x", "").await.err(),
        client.lock("x").await.err(),
        client.cache("x").await.err(),
        client.watch_prefix("web").await.err(),
    ];
    assert!(
        denied
            .iter()
            .all(|error| matches!(error, Some(Error::PermissionDenied))),
        "{denied:?}"
    );
}

/// Fault: the registration says that the cluster is unavailable.
#[tokio::test]
async fn a_registration_reports_a_changed_password() {
    let (cluster, _) = Store::Quorate.start().await;
    let mut root = cluster.client().await;
    root.role_add("root").await.unwrap();
    root.user_add("root", "old", None).await.unwrap();
    root.user_grant_role("root", "root").await.unwrap();
    root.auth_enable().await.unwrap();
    let client = Client::connect_with(Options {
        endpoints: cluster.endpoints(),
        credentials: Some(("root".into(), "old".into())),
        ..Options::default()
    });
    let client = client.await.unwrap().with_ttl(Duration::from_secs(6));
    let registration = client.register("web/1", "").await.unwrap();
    let mut updates = registration.updates();

    let login = etcd_client::ConnectOptions::new().with_user("root", "old");
    let root = etcd_client::Client::connect(cluster.endpoints(), Some(login));
    let mut root = root.await.unwrap();
    root.user_change_password("root", "new").await.unwrap();
    let error = loop {
        if let RegistrationState::Retrying(error) = soon(updates.next()).await.unwrap() {
            break error;
        }
    };
    assert!(matches!(error, Error::Unauthenticated(_)), "{error}");
}
