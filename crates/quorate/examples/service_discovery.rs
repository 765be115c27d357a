// Registers an instance of a service under a lease, takes a lock, and watches the instance come and go.
// The argument is an endpoint. The default is the first member of `scripts/cluster`.

use quorate::client::{Client, Mutex, Options, Result, Session, kv};
use quorate::pb::etcdserverpb::{PutRequest, WatchCreateRequest};
use quorate::pb::mvccpb::event::EventType;

fn main() -> Result<()> {
    run(std::env::args().nth(1).as_deref().unwrap_or("127.0.0.1:12379"))
}

#[tokio::main]
async fn run(endpoint: &str) -> Result<()> {
    let options = Options {
        endpoints: vec![endpoint.to_owned()],
        ..Options::default()
    };
    let client = Client::connect(options).await?;

    // A session renews its lease in the background. If this program dies, its keys are gone ten seconds later.
    let session = Session::begin(&client, 10).await?;
    let registration = PutRequest {
        key: "example/services/web/1".into(),
        value: "192.0.2.7:8080".into(),
        lease: session.lease(),
        ..PutRequest::default()
    };
    let registered = client.put(registration).await?;
    let mut watcher = client.watch(WatchCreateRequest {
        key: "example/services/web/".into(),
        range_end: kv::prefix_end(b"example/services/web/"),
        start_revision: registered.header.unwrap_or_default().revision,
        ..WatchCreateRequest::default()
    });

    let lock = Mutex::lock(&session, "example/locks/migration").await?;
    println!("locked, with fencing token {}", lock.fencing_token());
    lock.unlock().await?;
    session.close().await?;

    let mut seen = Vec::new();
    while seen.len() < 2 {
        for encoded in watcher.next().await?.events {
            let event = kv::event(&encoded)?;
            println!("{:?} {}", event.kind, event.kv.key.escape_ascii());
            seen.push(event.kind);
        }
    }
    assert_eq!(seen, [EventType::Put, EventType::Delete]);
    Ok(())
}
