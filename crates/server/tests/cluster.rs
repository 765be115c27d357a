//! Three real members on RocksDB serve a put, a watch, a lease and a lock, and keep them when the leader is killed.

use rpc_client::pb::etcdserverpb::{LeaseGrantRequest, PutRequest, RangeRequest, WatchCreateRequest};
use rpc_client::pb::mvccpb::event::EventType;
use rpc_client::{Client, Mutex, Session, Watcher, kv};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use test_support::process::{Process, ReservedPort, reserve_port};

const PATIENCE: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

struct Member {
    name: &'static str,
    client_port: ReservedPort,
    peer_port: ReservedPort,
    process: Option<Process>,
}

fn url(port: &ReservedPort) -> String {
    format!("http://{}", port.address())
}

impl Member {
    fn start(&mut self, directory: &Path, initial_cluster: &str) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
        command
            .env_clear()
            .current_dir(directory)
            .args(["--name", self.name, "--storage-backend", "rocksdb"])
            .args(["--initial-cluster", initial_cluster])
            .args(["--listen-client-urls", &url(&self.client_port)])
            .args(["--advertise-client-urls", &url(&self.client_port)])
            .args(["--listen-peer-urls", &url(&self.peer_port)])
            .args(["--initial-advertise-peer-urls", &url(&self.peer_port)]);
        let log = directory.join(format!("{}.log", self.name));
        self.process = Some(Process::start(&mut command, log).unwrap());
    }

    /// Waits until the member serves linearizable reads.
    async fn connect(&self) -> Client {
        loop {
            let options = rpc_client::Options {
                endpoints: vec![url(&self.client_port)],
                ..rpc_client::Options::default()
            };
            if let Ok(client) = Client::connect(options).await
                && keys(&client, "any/").await.is_ok()
            {
                return client.with_timeout(Some(PATIENCE));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        if let Some(process) = self.process.as_ref().filter(|_| std::thread::panicking()) {
            println!("log of {}:\n{}", self.name, process.log());
        }
    }
}

async fn find_leader(members: &[Member]) -> usize {
    loop {
        for (index, member) in members.iter().enumerate().filter(|(_, it)| it.process.is_some()) {
            let (status, _) = member.connect().await.status_and_program().await.unwrap();
            if status.leader == status.header.unwrap().member_id {
                return index;
            }
        }
    }
}

async fn put(client: &Client, key: &'static str, lease: i64) {
    let request = PutRequest {
        key: key.into(),
        lease,
        ..PutRequest::default()
    };
    client.put(request).await.unwrap();
}

async fn keys(client: &Client, prefix: &'static str) -> rpc_client::Result<Vec<String>> {
    let request = RangeRequest {
        key: prefix.into(),
        range_end: kv::prefix_end(prefix.as_bytes()),
        ..RangeRequest::default()
    };
    let found = kv::key_values(&client.range(request).await?.kvs)?;
    Ok(found.iter().map(|it| it.key.escape_ascii().to_string()).collect())
}

async fn expect_events(watcher: &mut Watcher, expected: &[(EventType, &str)]) {
    let mut events = Vec::new();
    while events.len() < expected.len() {
        let response = watcher.next().await.unwrap();
        events.extend(response.events.iter().map(|event| kv::event(event).unwrap()));
    }
    let seen = events
        .iter()
        .map(|it| (it.kind, str::from_utf8(&it.kv.key).unwrap()));
    assert_eq!(seen.collect::<Vec<_>>(), expected);
}

async fn use_cluster(members: &mut [Member; 3], directory: &Path) {
    let peers = members
        .each_ref()
        .map(|it| format!("{}={}", it.name, url(&it.peer_port)));
    for member in members.iter_mut() {
        member.start(directory, &peers.join(","));
    }
    let leader = find_leader(members).await;
    let first = members[(leader + 1) % 3].connect().await;
    let second = members[(leader + 2) % 3].connect().await;

    let mut watcher = second.watch(WatchCreateRequest {
        key: "app/".into(),
        range_end: kv::prefix_end(b"app/"),
        start_revision: 1,
        ..WatchCreateRequest::default()
    });
    let holder = Session::begin(&first, 300).await.unwrap();
    put(&first, "app/instance", holder.lease()).await;
    expect_events(&mut watcher, &[(EventType::Put, "app/instance")]).await;

    let lock = Mutex::lock(&holder, "lock").await.unwrap();
    let rival = Session::begin(&second, 300).await.unwrap();
    let waiter = tokio::spawn(async move { Mutex::lock(&rival, "lock").await.unwrap().fencing_token() });
    while keys(&first, "lock/").await.unwrap().len() < 2 {
        tokio::time::sleep(POLL_INTERVAL).await;
    }

    // Dropping the process sends SIGKILL.
    members[leader].process = None;
    find_leader(members).await;

    // The new leader expires a lease that is not renewed, and only that one.
    let grant = LeaseGrantRequest { ttl: 5, id: 0 };
    put(&first, "app/brief", first.lease_grant(grant).await.unwrap().id).await;
    expect_events(
        &mut watcher,
        &[(EventType::Put, "app/brief"), (EventType::Delete, "app/brief")],
    )
    .await;
    put(&first, "app/setting", 0).await;

    assert!(!waiter.is_finished(), "two clients hold the lock");
    let token = lock.fencing_token();
    lock.unlock().await.unwrap();
    assert!(waiter.await.unwrap() > token);

    members[leader].start(directory, &peers.join(","));
    let returned = members[leader].connect().await;
    assert_eq!(
        keys(&returned, "app/").await.unwrap(),
        ["app/instance", "app/setting"]
    );
}

#[tokio::test]
#[cfg_attr(not(feature = "rocksdb-engine"), ignore = "needs the feature rocksdb")]
async fn keys_watches_leases_and_locks_survive_the_leader() {
    let directory = tempfile::tempdir().unwrap();
    let mut members = ["a", "b", "c"].map(|name| Member {
        name,
        client_port: reserve_port(),
        peer_port: reserve_port(),
        process: None,
    });
    let finished = tokio::time::timeout(PATIENCE, use_cluster(&mut members, directory.path())).await;
    finished.expect("the cluster stopped making progress");
}
