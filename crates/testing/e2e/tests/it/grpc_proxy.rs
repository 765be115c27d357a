//! `quorate grpc-proxy`: clients use a cluster through the proxy.

use anyhow::{Context, ensure};
use e2e::{
    Authority, Cluster, Setup, WatcherConfig, Watchers, Writer, binary, eventually, get, server_binary,
};
use etcd_client::{
    Client, ConnectOptions, GetOptions, LockOptions, Permission, ProclaimOptions, PutOptions, ResignOptions,
};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

struct Proxy {
    process: Child,
    port: u16,
    _reserved: e2e::ReservedPort,
}

impl Proxy {
    async fn start(endpoints: &[String], flags: &[&str]) -> Proxy {
        let free = e2e::reserve_port();
        let port = free.port();
        let process = Command::new(server_binary())
            .args(["grpc-proxy", "start"])
            .arg(format!("--endpoints={}", endpoints.join(",")))
            .arg(format!("--listen-addr=127.0.0.1:{port}"))
            .arg(format!("--advertise-client-url=127.0.0.1:{port}"))
            .args(flags)
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let proxy = Proxy {
            process,
            port,
            _reserved: free,
        };
        eventually(TIMEOUT, || async {
            Ok(tokio::net::TcpStream::connect(("127.0.0.1", port)).await?)
        })
        .await;
        proxy
    }

    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    async fn client(&self) -> Client {
        e2e::connect(&[self.url()]).await
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Returns the value of a metric without labels.
async fn metric(port: u16, path: &str, name: &str) -> anyhow::Result<f64> {
    let (_, text) = get(port, path).await?;
    let line = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    Ok(line.with_context(|| format!("no {name}"))?.parse()?)
}

/// Fault: watchers lose or repeat events when the proxy joins, moves or reconnects their watches.
#[tokio::test(flavor = "multi_thread")]
async fn watchers_share_a_watch_and_survive_member_failures() {
    let mut cluster = Cluster::start(3).await;
    let proxy = Proxy::start(&cluster.endpoints(), &[]).await;
    let urls = [proxy.url()];
    let writer = Writer::start(&urls, "w", 4);
    let slow = WatcherConfig {
        pause: Duration::from_millis(5),
        ..WatcherConfig::default()
    };
    let mut configs = vec![WatcherConfig::default(); 30];
    configs.push(slow);
    let watchers = Watchers::start(&urls, "w/", &configs, 2);
    writer.progress(500).await;
    eventually(TIMEOUT, || async {
        let name = "etcd_grpc_proxy_watchers_coalescing_total";
        let coalesced = metric(proxy.port, "/proxy/metrics", name).await?;
        ensure!(coalesced >= 25.0, "only {coalesced} watchers are coalesced");
        let mut upstream = 0.0;
        for member in &cluster.members {
            upstream += metric(
                member.client_port,
                "/metrics",
                "etcd_debugging_mvcc_watcher_total",
            )
            .await?;
        }
        ensure!(upstream <= 6.0, "{upstream} watchers at the cluster");
        Ok(())
    })
    .await;
    for member in 0..3 {
        cluster.members[member].kill();
        writer.progress(200).await;
        cluster.members[member].start();
        cluster.wait_serving(member).await;
    }
    let written = writer.finish_and_check(&urls, "w").await;
    let last = written.values().copied().max().unwrap();
    watchers.finish_and_check(last).await;
    // The proxy's own watches end with the last of their watchers.
    eventually(TIMEOUT, || async {
        for member in &cluster.members {
            let left = metric(
                member.client_port,
                "/metrics",
                "etcd_debugging_mvcc_watcher_total",
            )
            .await?;
            ensure!(left == 0.0, "{left} watchers are left at a member");
        }
        Ok(())
    })
    .await;
}

/// Fault: calls stay at a member that hangs, so leases expire, and a lock goes to a client that never learns of it.
#[tokio::test(flavor = "multi_thread")]
async fn calls_leave_a_member_that_hangs() {
    let mut cluster = Cluster::start(3).await;
    let endpoints = cluster.endpoints();
    // All calls begin at the first member, because the proxy's other one is down.
    cluster.members[1].kill();
    cluster.wait_serving(0).await;
    let proxy = Proxy::start(&endpoints[..2], &[]).await;
    // Without a time limit, which would end the wait for the lock.
    let mut client = Client::connect([proxy.url()], None).await.unwrap();
    let grant = async || Ok(client.clone().lease_grant(600, None).await?.id());
    let (holder, waiter) = (eventually(TIMEOUT, grant).await, eventually(TIMEOUT, grant).await);
    let lock = |lease| {
        let (mut client, options) = (client.clone(), LockOptions::new().with_lease(lease));
        async move { client.lock("lock", Some(options)).await }
    };
    eventually(TIMEOUT, || async { Ok(lock(holder).await?) }).await;
    let waiting = tokio::spawn(lock(waiter));
    eventually(TIMEOUT, async || {
        let queue = GetOptions::new().with_prefix();
        ensure!(client.clone().get("lock/", Some(queue)).await?.count() == 2);
        Ok(())
    })
    .await;
    let (mut keeper, mut renewals) = client.lease_keep_alive(holder).await.unwrap();
    let mut leaders = client.observe("election").await.unwrap();
    let mut events = client.watch("key", None).await.unwrap();
    assert!(events.message().await.unwrap().unwrap().created());
    cluster.members[1].start();
    cluster.wait_serving(1).await;

    cluster.members[0].pause();
    let moved = async {
        keeper.keep_alive().await.unwrap();
        assert_eq!(renewals.message().await.unwrap().unwrap().ttl(), 600);
        eventually(TIMEOUT, async || {
            Ok(client.clone().put("key", "value", None).await?)
        })
        .await;
        assert!(!events.message().await.unwrap().unwrap().events().is_empty());
        // These cannot be repeated, so their clients must decide.
        assert!(waiting.await.unwrap().is_err());
        assert!(leaders.message().await.is_err());
    };
    tokio::time::timeout(2 * TIMEOUT, moved)
        .await
        .expect("no call waits for the member");
}

/// Fault: clients see or change keys outside their namespace, or the proxy mixes up keys, leases and locks.
#[tokio::test(flavor = "multi_thread")]
async fn a_namespace_hides_its_prefix() {
    let cluster = Cluster::start(1).await;
    let proxy = Proxy::start(&cluster.endpoints(), &["--namespace=team/"]).await;
    let (mut inside, mut outside) = (proxy.client().await, cluster.client().await);
    outside.put("other", "1", None).await.unwrap();
    let lease = inside.lease_grant(60, None).await.unwrap().id();
    inside
        .put("key", "2", Some(PutOptions::new().with_lease(lease)))
        .await
        .unwrap();
    let all = GetOptions::new().with_all_keys();
    let names = |response: &etcd_client::GetResponse| -> Vec<String> {
        response
            .kvs()
            .iter()
            .map(|kv| kv.key_str().unwrap().to_owned())
            .collect()
    };
    let seen = inside.get("", Some(all.clone())).await.unwrap();
    assert_eq!(names(&seen), ["key"]);
    let seen = outside.get("", Some(all)).await.unwrap();
    assert_eq!(names(&seen), ["other", "team/key"]);

    inside.lease_keep_alive(lease).await.unwrap();
    inside
        .lock("lock", Some(LockOptions::new().with_lease(lease)))
        .await
        .unwrap();
    inside.lease_revoke(lease).await.unwrap();
    assert_eq!(inside.get("key", None).await.unwrap().count(), 0);
}

/// Fault: two clients of one proxy hold the same lock, or an election shows or changes a key of another namespace.
#[tokio::test(flavor = "multi_thread")]
async fn locks_and_elections_are_in_the_namespace() {
    let cluster = Cluster::start(1).await;
    let proxy = Proxy::start(&cluster.endpoints(), &["--namespace=team/"]).await;
    let (mut inside, mut outside) = (proxy.client().await, cluster.client().await);
    let foreign = outside.lease_grant(600, None).await.unwrap().id();
    let rival = outside.campaign("vote", "secret", foreign).await.unwrap();
    let rival = rival.leader().unwrap().clone();
    let lease = inside.lease_grant(600, None).await.unwrap().id();

    let lock = inside
        .lock("lock", Some(LockOptions::new().with_lease(lease)))
        .await
        .unwrap();
    let key = format!("lock/{lease:x}");
    assert_eq!(lock.key(), key.as_bytes());
    assert_eq!(outside.get(format!("team/{key}"), None).await.unwrap().count(), 1);
    inside.unlock(lock.key()).await.unwrap();
    assert_eq!(inside.get(key, None).await.unwrap().count(), 0);

    let error = inside.leader("vote").await.unwrap_err().to_string();
    assert!(error.contains("no leader"), "{error}");
    let won = inside.campaign("vote", "first", lease).await.unwrap();
    let (own, key) = (won.leader().unwrap(), format!("vote/{lease:x}"));
    assert_eq!((own.name(), own.key()), (&b"vote"[..], key.as_bytes()));
    let mut leaders = inside.observe("vote").await.unwrap();
    let large = "x".repeat(1 << 20);
    for (value, next) in [("first", &large[..]), (&large, "last")] {
        let observed = leaders.message().await.unwrap().unwrap();
        for response in [observed, inside.leader("vote").await.unwrap()] {
            let kv = response.kv().unwrap();
            assert!(kv.key() == key.as_bytes() && kv.value() == value.as_bytes());
        }
        let options = ProclaimOptions::new().with_leader(own.clone());
        inside.proclaim(next, Some(options)).await.unwrap();
    }
    inside
        .resign(Some(ResignOptions::new().with_leader(own.clone())))
        .await
        .unwrap();
    assert_eq!(inside.get(key, None).await.unwrap().count(), 0);

    let options = ProclaimOptions::new().with_leader(rival.clone());
    inside.proclaim("changed", Some(options)).await.unwrap_err();
    inside.unlock(rival.key()).await.unwrap();
    inside
        .resign(Some(ResignOptions::new().with_leader(rival)))
        .await
        .unwrap();
    let leader = outside.leader("vote").await.unwrap();
    assert_eq!(leader.kv().unwrap().value(), b"secret");
}

/// Fault: a call that names no key deletes or reveals the keys of other namespaces, or their history.
#[tokio::test(flavor = "multi_thread")]
async fn calls_without_keys_do_not_leave_the_namespace() {
    let cluster = Cluster::start(1).await;
    let proxy = Proxy::start(&cluster.endpoints(), &["--namespace=team/"]).await;
    let (mut inside, mut outside) = (proxy.client().await, cluster.client().await);
    let lease = outside.lease_grant(600, None).await.unwrap().id();
    let with_lease = Some(PutOptions::new().with_lease(lease));
    outside.put("other", "old", with_lease.clone()).await.unwrap();
    outside.put("other", "new", with_lease.clone()).await.unwrap();
    inside.put("own", "value", with_lease).await.unwrap();

    let with_keys = etcd_client::LeaseTimeToLiveOptions::new().with_keys();
    let listed = inside.lease_time_to_live(lease, Some(with_keys)).await.unwrap();
    assert_eq!(listed.keys(), [b"own"]);
    for error in [
        inside.lease_revoke(lease).await.err(),
        inside.compact(4, None).await.err(),
        inside.hash().await.err(),
        inside.hash_kv(0).await.err(),
        inside.snapshot().await.err(),
    ] {
        let error = error.unwrap().to_string();
        assert!(error.contains("namespace"), "{error}");
    }
    assert_eq!(outside.get("other", None).await.unwrap().count(), 1);
    let old = outside
        .get("other", Some(GetOptions::new().with_revision(2)))
        .await
        .unwrap();
    assert_eq!(old.kvs()[0].value(), b"old");
    let error = inside.lease_revoke(lease + 1).await.unwrap_err().to_string();
    assert!(error.contains("lease not found"), "{error}");
}

/// Fault: a serializable read through the proxy returns a value from before a finished write through the same proxy.
#[tokio::test(flavor = "multi_thread")]
async fn cached_reads_follow_writes() {
    let cluster = Cluster::start(1).await;
    let proxy = Proxy::start(&cluster.endpoints(), &[]).await;
    let mut client = proxy.client().await;
    for round in 0..20 {
        client.put("key", round.to_string(), None).await.unwrap();
        for _ in 0..3 {
            let options = GetOptions::new().with_serializable();
            let response = client.get("key", Some(options)).await.unwrap();
            assert_eq!(response.kvs()[0].value_str().unwrap(), round.to_string());
        }
    }
    let lease = client.lease_grant(60, None).await.unwrap().id();
    let with_lease = PutOptions::new().with_lease(lease);
    client.put("leased", "value", Some(with_lease)).await.unwrap();
    let read = Some(GetOptions::new().with_serializable());
    assert_eq!(client.get("leased", read.clone()).await.unwrap().count(), 1);
    client.lease_revoke(lease).await.unwrap();
    assert_eq!(client.get("leased", read).await.unwrap().count(), 0);

    let hits = metric(proxy.port, "/proxy/metrics", "etcd_grpc_proxy_cache_hits_total").await;
    assert_eq!(hits.unwrap(), 40.0);
}

/// Fault: the proxy answers a user from the cache or the watch of another one, or loses a token.
#[tokio::test(flavor = "multi_thread")]
async fn users_keep_their_permissions() {
    let cluster = Cluster::start(1).await;
    let proxy = Proxy::start(&cluster.endpoints(), &[]).await;
    let mut client = proxy.client().await;
    for (user, role) in [("root", "root"), ("ada", "reader")] {
        client.user_add(user, "password", None).await.unwrap();
        client.role_add(role).await.unwrap();
        client.user_grant_role(user, role).await.unwrap();
    }
    let permission = Permission::read("open");
    client.role_grant_permission("reader", permission).await.unwrap();
    client.auth_enable().await.unwrap();

    let login = async |user| {
        let options = ConnectOptions::new().with_user(user, "password");
        Client::connect([proxy.url()], Some(options)).await.unwrap()
    };
    let (mut root, mut ada) = (login("root").await, login("ada").await);
    let read = Some(GetOptions::new().with_serializable());
    for key in ["open", "secret"] {
        root.put(key, "value", None).await.unwrap();
        root.get(key, read.clone()).await.unwrap();
    }
    let mut events = root.watch("secret", None).await.unwrap();
    assert!(events.message().await.unwrap().unwrap().created());
    assert_eq!(ada.get("open", read.clone()).await.unwrap().count(), 1);
    let error = ada.get("secret", read).await.unwrap_err().to_string();
    assert!(error.contains("permission denied"), "{error}");
    let error = ada.put("open", "other", None).await.unwrap_err().to_string();
    assert!(error.contains("permission denied"), "{error}");
    let is_denied = match ada.watch("secret", None).await {
        Ok(mut events) => events.message().await.map_or(true, |response| {
            response.is_none_or(|response| response.canceled())
        }),
        Err(_) => true,
    };
    assert!(is_denied, "a user watches a key without permission");
    root.put("secret", "new", None).await.unwrap();
    let response = events.message().await.unwrap().unwrap();
    assert_eq!(response.events()[0].kv().unwrap().value(), b"new");
}

/// Fault: clients that ask for the members find the cluster instead of the proxies, or stopped proxies.
#[tokio::test(flavor = "multi_thread")]
async fn registered_proxies_are_the_member_list() {
    let cluster = Cluster::start(1).await;
    let flags = ["--resolver-prefix=proxies", "--resolver-ttl=1"];
    let first = Proxy::start(&cluster.endpoints(), &flags).await;
    let second = Proxy::start(&cluster.endpoints(), &flags).await;
    let expect = async |count: usize| {
        eventually(TIMEOUT, async || {
            let members = first.client().await.member_list().await?;
            let urls: Vec<_> = members
                .members()
                .iter()
                .flat_map(|member| member.client_urls())
                .collect();
            ensure!(urls.len() == count, "{urls:?}");
            Ok(())
        })
        .await;
    };
    expect(2).await;
    drop(second);
    expect(1).await;
}

/// Fault: certificates are not checked, or health and metrics are missing.
#[tokio::test(flavor = "multi_thread")]
async fn the_proxy_uses_tls_on_both_sides() {
    let authority = Authority::new();
    let identity = authority.issue("server", 1);
    let (certificate, key) = (&identity.certificate, &identity.key);
    let setup = Setup::default()
        .flag(&format!("--cert-file={certificate}"))
        .flag(&format!("--key-file={key}"))
        .secure(true, false);
    let cluster = setup.launch(1);
    let reserved = e2e::reserve_port();
    let metrics = reserved.port();
    let flags = [
        format!("--cacert={}", authority.file()),
        format!("--cert-file={certificate}"),
        format!("--key-file={key}"),
        format!("--metrics-addr=http://127.0.0.1:{metrics}"),
    ];
    let proxy = Proxy::start(&cluster.endpoints(), &flags.each_ref().map(String::as_str)).await;
    eventually(TIMEOUT, || async {
        let (status, text) = get(metrics, "/proxy/health").await?;
        ensure!(
            status == 200 && text.contains(r#""health":"true""#),
            "{status} {text}"
        );
        let (_, text) = get(metrics, "/metrics").await?;
        ensure!(
            text.contains("etcd_server_has_leader 1"),
            "no metrics of the member"
        );
        Ok(())
    })
    .await;
    let output = Command::new(binary("QUORATECTL_BIN", "quoratectl"))
        .arg(format!("--endpoints=https://127.0.0.1:{}", proxy.port))
        .arg(format!("--cacert={}", authority.file()))
        .args(["put", "key", "value"])
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );

    let rejected = Command::new(server_binary())
        .args(["grpc-proxy", "start"])
        .arg(format!("--cert={certificate}"))
        .arg(format!("--key={key}"))
        .output()
        .unwrap();
    let message = String::from_utf8_lossy(&rejected.stderr);
    assert!(
        message.contains("cert has non empty Common Name (server)"),
        "{message}"
    );
}

/// Catches: the clients of one user act as another, after the proxy's certificate was replaced.
#[tokio::test(flavor = "multi_thread")]
async fn a_proxy_stops_when_its_certificate_names_another_user() {
    let authority = Authority::new();
    let (shop, root) = (authority.issue("shop", 1), authority.issue("root", 2));
    let (listened, member) = (e2e::reserve_port(), e2e::reserve_port());
    let mut command = Command::new(server_binary());
    command
        .args(["grpc-proxy", "start", "--cacert", &authority.file()])
        .args(["--trusted-ca-file", &authority.file()])
        .args(["--cert", &shop.certificate, "--key", &shop.key])
        .args(["--cert-file", &root.certificate, "--key-file", &root.key])
        .arg(format!("--listen-addr={}", listened.address()))
        .arg(format!("--endpoints=https://{}", member.address()));
    let mut proxy = e2e::Process::start(&mut command, authority.path("proxy.log").into()).unwrap();
    eventually(TIMEOUT, || async {
        ensure!(proxy.log().contains("started gRPC proxy"), "{}", proxy.log());
        Ok(())
    })
    .await;
    std::fs::copy(&root.key, &shop.key).unwrap();
    std::fs::copy(&root.certificate, &shop.certificate).unwrap();
    proxy.wait_for(|| None::<()>);
    assert_eq!(proxy.exit_status().and_then(|status| status.code()), Some(1));
    assert!(proxy.log().contains("has changed"), "{}", proxy.log());
}
