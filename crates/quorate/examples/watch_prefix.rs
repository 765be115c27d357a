// Watches a prefix from a past revision. The watcher gets the change that it missed, and then the new ones.

use quorate::client::kv;
use quorate::mvcc::{self, Store};
use quorate::pb::etcdserverpb::WatchCreateRequest;
use quorate::storage::memory::MemoryBackend;
use quorate::watch::{Hub, Options, StreamOptions};
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let (store, mut writer) = Store::open(Arc::new(MemoryBackend::new()), mvcc::Options::default())?;
    let hub = Hub::new(store, Options::default());
    let mut put = |key: &'static str| -> mvcc::Result<()> {
        writer.begin().put(key.into(), "started".into(), 0)?;
        hub.publish(writer.commit()?);
        Ok(())
    };
    put("jobs/1")?;

    let (requests, mut responses) = hub.open(StreamOptions::default());
    requests.create(&WatchCreateRequest {
        key: "jobs/".into(),
        range_end: kv::prefix_end(b"jobs/"),
        start_revision: 1,
        ..WatchCreateRequest::default()
    });
    // Serves the watchers that are behind. A server does this on a background thread.
    hub.tick(Duration::ZERO)?;
    put("unrelated")?;
    put("jobs/2")?;

    // In async code: `std::future::poll_fn(|cx| responses.poll_next(cx)).await`.
    let mut keys = Vec::new();
    while let Poll::Ready(Some(response)) = responses.poll_next(&mut Context::from_waker(Waker::noop())) {
        for encoded in &response.events {
            let changed = kv::event(encoded)?.kv;
            println!(
                "revision {}: {}",
                changed.mod_revision,
                changed.key.escape_ascii()
            );
            keys.push(changed.key);
        }
    }
    assert_eq!(keys, ["jobs/1", "jobs/2"]);
    Ok(())
}
