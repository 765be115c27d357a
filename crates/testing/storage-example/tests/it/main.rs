//! The tests that an engine from outside should have.

mod programs;

use quorate::client;
use quorate::member::{self, Member};
use quorate::pb::etcdserverpb::{MemberAddRequest, PutRequest, RangeRequest};
use quorate::storage::memory::MemoryBackend;
use quorate::storage::{Backend, Engines, OpenOptions, Result, contract};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

struct Example;

impl contract::Engine for Example {
    fn open(&self, dir: &Path) -> Result<Arc<dyn Backend>> {
        storage_example::open(dir, OpenOptions::default())
    }

    fn crash(&self, dir: &Path, image: &Path) {
        std::fs::create_dir(image).unwrap();
        for file in std::fs::read_dir(dir).unwrap().flatten() {
            std::fs::copy(file.path(), image.join(file.file_name())).unwrap();
        }
    }
}

#[test]
fn the_engine_passes_the_contract_tests() {
    contract::suite(&Example, tempfile::tempdir().unwrap().path());
}

#[test]
fn corruption_of_its_file_is_detected_or_harmless() {
    contract::corrupted_files(&Example, tempfile::tempdir().unwrap().path(), 30);
}

const LIMIT: Duration = Duration::from_secs(240);

/// Each process has a loopback address of its own.
fn url(port: u16) -> String {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    format!("http://127.{}.{middle}.{low}:{port}", high + 100)
}

/// The two ways to give an embedded member its engine.
#[derive(Clone, Copy)]
enum Engine {
    Listed,
    MemoryFromOpener,
}

/// Starts the last member of `cluster`, which lists client ports.
fn start(dir: &Path, cluster: &[u16], engine: Engine) -> Member {
    let port = cluster[cluster.len() - 1];
    let peers = Vec::from_iter(cluster.iter().map(|port| format!("m{port}={}", url(port + 1))));
    let flags = [
        format!("--name=m{port}"),
        format!("--data-dir={}/{port}", dir.display()),
        format!("--listen-client-urls={}", url(port)),
        format!("--advertise-client-urls={}", url(port)),
        format!("--listen-peer-urls={}", url(port + 1)),
        format!("--initial-advertise-peer-urls={}", url(port + 1)),
        format!("--initial-cluster={}", peers.join(",")),
        format!(
            "--initial-cluster-state={}",
            if cluster.len() == 1 { "new" } else { "existing" }
        ),
        "--snapshot-count=10".to_owned(),
        "--snapshot-catchup-entries=5".to_owned(),
        "--storage-backend=example".to_owned(),
    ];
    let engines = Engines::built_in()
        .with("example", storage_example::open)
        .unwrap();
    let config = member::configure_with(flags, engines).unwrap();
    let started = match engine {
        Engine::Listed => Member::start(config),
        Engine::MemoryFromOpener => {
            Member::start_on(config, Arc::new(|dir| Ok(Arc::new(MemoryBackend::open(dir)?))))
        }
    };
    let mut member = started.unwrap();
    member.wait_until_ready(LIMIT).unwrap();
    member
}

fn with_client<T>(
    port: u16,
    call: impl AsyncFnOnce(client::Client) -> client::Result<T>,
) -> client::Result<T> {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let options = client::Options {
            endpoints: vec![url(port)],
            dial_timeout: LIMIT / 4,
            timeout: Some(LIMIT / 4),
            ..client::Options::default()
        };
        call(client::Client::connect(options).await?).await
    })
}

#[test]
fn embedded_members_exchange_snapshots() {
    let (example, memory) = (Engine::Listed, Engine::MemoryFromOpener);
    for (leader, joining) in [(example, memory), (memory, example), (example, example)] {
        let dir = tempfile::tempdir().unwrap();
        let _leader = start(dir.path(), &[1460], leader);
        with_client(1460, async |client| {
            for _ in 0..50 {
                let key = "key".into();
                client
                    .put(PutRequest {
                        key,
                        ..PutRequest::default()
                    })
                    .await?;
            }
            let (peer_urls, is_learner) = (vec![url(1463)], true);
            client
                .member_add(MemberAddRequest {
                    peer_urls,
                    is_learner,
                })
                .await
        })
        .unwrap();
        let _joined = start(dir.path(), &[1460, 1462], joining);
        let request = RangeRequest {
            key: "key".into(),
            revision: 2,
            serializable: true,
            ..RangeRequest::default()
        };
        assert_eq!(
            with_client(1462, async |client| client.range(request).await)
                .unwrap()
                .count,
            1
        );
        assert!(
            dir.path().join("1462/member/store.2").exists(),
            "no snapshot was installed"
        );
    }
}
