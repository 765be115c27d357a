//! The tests that an engine from outside should have.

use member::{Member, StoreOpener};
use model::pb::etcdserverpb::{MemberAddRequest, PutRequest, RangeRequest};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;
use storage::{Backend, Result, contract};

struct Example;

impl contract::Engine for Example {
    fn open(&self, dir: &Path) -> Result<Arc<dyn Backend>> {
        storage_example::open(dir)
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

const LIMIT: Duration = Duration::from_secs(120);

/// Each process has a loopback address of its own.
fn url(port: u16) -> String {
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    format!("http://127.{}.{middle}.{low}:{port}", high + 100)
}

/// Starts the last member of `cluster`, which lists client ports.
fn start(dir: &Path, cluster: &[u16], engine: &StoreOpener) -> Member {
    let port = cluster[cluster.len() - 1];
    let peers = Vec::from_iter(cluster.iter().map(|port| format!("m{port}={}", url(port + 1))));
    let config = member::configure([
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
    ]);
    let mut member = Member::start_on(config.unwrap(), engine.clone()).unwrap();
    member.wait_until_ready(LIMIT).unwrap();
    member
}

fn with_client<T>(port: u16, call: impl AsyncFnOnce(client::Client) -> client::Result<T>) -> T {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let options = client::Options {
            endpoints: vec![url(port)],
            dial_timeout: LIMIT,
            timeout: Some(LIMIT),
            ..client::Options::default()
        };
        call(client::Client::connect(options).await.unwrap())
            .await
            .unwrap()
    })
}

#[test]
fn members_with_this_engine_and_another_exchange_snapshots() {
    let example: StoreOpener = Arc::new(storage_example::open);
    let memory: StoreOpener = Arc::new(|dir| Ok(Arc::new(MemoryBackend::open(dir)?)));
    for (leader, joining) in [(&example, &memory), (&memory, &example)] {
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
        });
        let _joined = start(dir.path(), &[1460, 1462], joining);
        let request = RangeRequest {
            key: "key".into(),
            revision: 2,
            serializable: true,
            ..RangeRequest::default()
        };
        assert_eq!(
            with_client(1462, async |client| client.range(request).await).count,
            1
        );
        assert!(
            dir.path().join("1462/member/store.2").exists(),
            "no snapshot was installed"
        );
    }
}
