// Runs a member inside this program, on a storage engine of its choice, and writes a key.
use member::Member;
use model::pb::etcdserverpb::PutRequest;
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;

fn main() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let config = member::configure([
        format!("--data-dir={}", directory.path().display()),
        "--listen-client-urls=http://127.0.0.1:22379".to_owned(),
        "--advertise-client-urls=http://127.0.0.1:22379".to_owned(),
        "--listen-peer-urls=http://127.0.0.1:22380".to_owned(),
        "--initial-advertise-peer-urls=http://127.0.0.1:22380".to_owned(),
    ])?;
    let mut member = Member::start_on(
        config,
        Arc::new(|store| Ok(Arc::new(MemoryBackend::open(store)?))),
    )?;
    member.wait_until_ready(Duration::from_secs(30))?;

    let response = tokio::runtime::Runtime::new()?.block_on(async {
        let options = rpc_client::Options {
            endpoints: vec!["127.0.0.1:22379".to_owned()],
            ..rpc_client::Options::default()
        };
        let request = PutRequest {
            key: "greeting".into(),
            value: "hello".into(),
            ..PutRequest::default()
        };
        rpc_client::Client::connect(options).await?.put(request).await
    })?;
    println!(
        "written at revision {}",
        response.header.unwrap_or_default().revision
    );
    member.stop()
}
