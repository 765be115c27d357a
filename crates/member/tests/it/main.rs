//! Members inside the test's process.

mod events;

use member::{Config, Member, StoreOpener};
use model::pb::etcdserverpb::{PutRequest, RangeRequest};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use storage::memory::MemoryBackend;

const LIMIT: Duration = Duration::from_secs(120);

/// Each process has a loopback address of its own, and each member of each test its own ports.
fn url(port: u16) -> String {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    format!("http://127.{}.{middle}.{low}:{port}", high + 100)
}

fn config(directory: &Path, port: u16, cluster: &[u16]) -> Config {
    config_with(directory, port, cluster, &[])
}

fn config_with(directory: &Path, port: u16, cluster: &[u16], more_flags: &[&str]) -> Config {
    let cluster: Vec<_> = cluster
        .iter()
        .map(|port| format!("m{port}={}", url(port + 1)))
        .collect();
    let flags = [
        format!("--name=m{port}"),
        format!("--data-dir={}/{port}", directory.display()),
        format!("--listen-client-urls={}", url(port)),
        format!("--advertise-client-urls={}", url(port)),
        format!("--listen-peer-urls={}", url(port + 1)),
        format!("--initial-advertise-peer-urls={}", url(port + 1)),
        format!("--initial-cluster={}", cluster.join(",")),
    ];
    member::configure(flags.iter().map(String::as_str).chain(more_flags.iter().copied())).unwrap()
}

fn memory() -> StoreOpener {
    Arc::new(|store| Ok(Arc::new(MemoryBackend::open(store)?)))
}

fn with_client<T>(port: u16, call: impl AsyncFnOnce(rpc_client::Client) -> rpc_client::Result<T>) -> T {
    as_user(port, None, call)
}

/// Each user's password is the same as the name.
fn as_user<T>(
    port: u16,
    user: Option<&str>,
    call: impl AsyncFnOnce(rpc_client::Client) -> rpc_client::Result<T>,
) -> T {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let options = rpc_client::Options {
            endpoints: vec![url(port)],
            dial_timeout: LIMIT,
            timeout: Some(LIMIT),
            credentials: user.map(|user| (user.to_owned(), user.to_owned())),
            ..rpc_client::Options::default()
        };
        call(rpc_client::Client::connect(options).await.unwrap())
            .await
            .unwrap()
    })
}

fn put(port: u16) {
    let request = PutRequest {
        key: "key".into(),
        ..PutRequest::default()
    };
    with_client(port, async |client| client.put(request).await);
}

fn count(port: u16) -> i64 {
    let request = RangeRequest {
        key: "key".into(),
        ..RangeRequest::default()
    };
    with_client(port, async |client| client.range(request).await).count
}

#[test]
fn a_member_uses_the_callers_engine_and_starts_again_with_its_data() {
    let directory = tempfile::tempdir().unwrap();
    let opened = Arc::new(AtomicUsize::new(0));
    for start in 0..2 {
        let counter = Arc::clone(&opened);
        let engine: StoreOpener = Arc::new(move |store| {
            counter.fetch_add(1, Ordering::Relaxed);
            memory()(store)
        });
        let mut member = Member::start_on(config(directory.path(), 1410, &[1410]), engine).unwrap();
        member.wait_until_ready(LIMIT).unwrap();
        assert!(opened.swap(0, Ordering::Relaxed) > 0);
        assert_eq!(count(1410), start);
        put(1410);
        member.stop().unwrap();
    }
}

#[test]
fn three_members_form_a_cluster() {
    let directory = tempfile::tempdir().unwrap();
    let ports = [1420, 1422, 1424];
    let mut members =
        ports.map(|port| Member::start_on(config(directory.path(), port, &ports), memory()).unwrap());
    for member in &mut members {
        member.wait_until_ready(LIMIT).unwrap();
    }
    put(1420);
    assert_eq!(count(1424), 1);
}

#[test]
fn a_member_without_a_quorum_can_be_stopped() {
    let directory = tempfile::tempdir().unwrap();
    let mut member = Member::start_on(config(directory.path(), 1430, &[1430, 1432]), memory()).unwrap();
    let error = member.wait_until_ready(Duration::from_millis(100)).unwrap_err();
    assert!(error.to_string().contains("not ready"), "{error:#}");
    member.stop().unwrap();
}

#[test]
fn a_file_at_the_path_of_a_socket_is_kept() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("notes");
    std::fs::write(&file, "mine").unwrap();
    let config = member::configure([
        format!("--data-dir={}/data", directory.path().display()),
        format!("--listen-peer-urls={}", url(1451)),
        format!("--listen-client-urls=unix://{}", file.display()),
        format!("--advertise-client-urls={}", url(1450)),
    ]);
    let mut member = Member::start_on(config.unwrap(), memory()).unwrap();
    let error = format!("{:#}", member.wait_until_ready(LIMIT).unwrap_err());
    assert!(error.contains("is not a socket"), "{error}");
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "mine");
}

#[test]
fn a_failed_start_returns_its_cause() {
    let directory = tempfile::tempdir().unwrap();
    let _taken = std::net::TcpListener::bind(url(1440).trim_start_matches("http://")).unwrap();
    let mut member = Member::start_on(config(directory.path(), 1440, &[1440]), memory()).unwrap();
    let error = format!("{:#}", member.wait_until_ready(LIMIT).unwrap_err());
    assert!(error.contains("the port is in use"), "{error}");
    assert!(member::configure(["--no-such-flag"]).is_err());
}
