// Runs a member inside this program, on the in-memory engine, and writes a key.

use quorate::client::{self, Client};
use quorate::member::{self, Member};
use quorate::pb::etcdserverpb::PutRequest;
use quorate::storage::memory::MemoryBackend;
use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let member = start(
        directory.path(),
        "http://127.0.0.1:23790",
        "http://127.0.0.1:23800",
    )?;
    println!(
        "written at revision {}",
        write_greeting("http://127.0.0.1:23790")?
    );
    Ok(member.stop()?)
}

fn start(directory: &Path, client_url: &str, peer_url: &str) -> Result<Member, Box<dyn Error>> {
    let config = member::configure([
        format!("--data-dir={}", directory.display()),
        format!("--listen-client-urls={client_url}"),
        format!("--advertise-client-urls={client_url}"),
        format!("--listen-peer-urls={peer_url}"),
        format!("--initial-advertise-peer-urls={peer_url}"),
    ])?;
    // With the feature `rocksdb`, `Member::start(config)` is enough.
    let mut member = Member::start_on(config, Arc::new(|path| Ok(Arc::new(MemoryBackend::open(path)?))))?;
    member.wait_until_ready(Duration::from_secs(60))?;
    Ok(member)
}

#[tokio::main]
async fn write_greeting(endpoint: &str) -> client::Result<i64> {
    let options = client::Options {
        endpoints: vec![endpoint.to_owned()],
        ..client::Options::default()
    };
    let request = PutRequest {
        key: "greeting".into(),
        value: "hello".into(),
        ..PutRequest::default()
    };
    let response = Client::connect(options).await?.put(request).await?;
    Ok(response.header.unwrap_or_default().revision)
}
