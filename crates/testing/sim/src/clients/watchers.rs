//! Watch clients: start now, in the past or in the future; read slowly, lose streams, and reconnect to other members.

use super::client::Client;
use crate::config::SimConfig;
use crate::oracle::WatchChecker;
use crate::world::transport::{Endpoint, Message};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use std::time::Duration;
use tokio::sync::mpsc;

/// Runs a client that resumes its watch until the history is compacted.
pub(super) async fn run(mut client: Client, config: SimConfig) {
    // Range and position of the previous watch.
    let mut resume: Option<WatchChecker> = None;
    while !client.is_over() {
        let request = match resume.take() {
            Some(watched) => resume_request(watched),
            None => choose(&mut client, &config),
        };
        let number = watch(&mut client, request).await;
        let watched = client.shared.lock().watches.remove(&number);
        resume = watched
            .filter(|watched| watched.compacted.is_none() && watched.next > 0 && client.rng.percent(70));
    }
}

/// Returns the request that resumes a watch. Like Node's etcd3, clients with progress notifications continue after the last
/// header. The others continue after the last event.
fn resume_request(watched: WatchChecker) -> pb::WatchCreateRequest {
    let follows_headers = watched.request.progress_notify && watched.header > 0;
    pb::WatchCreateRequest {
        start_revision: if follows_headers {
            watched.header + 1
        } else {
            watched.next
        },
        ..watched.request
    }
}

/// Watches for some time. Returns the number of the watch.
async fn watch(client: &mut Client, request: pb::WatchCreateRequest) -> u64 {
    let (sender, mut responses) = mpsc::unbounded_channel();
    let delay = match client.rng.below(4) {
        0 => client.rng.below(300),
        _ => 0,
    };
    let (number, to) = {
        let mut shared = client.shared.lock();
        shared.next += 1;
        let number = shared.next;
        let to = *client.rng.pick(&shared.endpoints);
        shared.record(&format!(
            "#{number} {} watches at h{to}: {:?}..{:?} from {}",
            client.name, request.key, request.range_end, request.start_revision
        ));
        shared.watches.insert(number, WatchChecker::new(request.clone()));
        shared.streams.insert(number, (to, sender));
        let message = Message::Watch(number, request, delay);
        shared.outbox.put(Endpoint::Clients, Endpoint::Host(to), message);
        (number, to)
    };
    // Lifetime in milliseconds. After all faults have ended, watches usually live until the end of the run.
    let mut left = client.rng.within(100, 20_000);
    loop {
        let step = client.rng.within(50, 1000).min(left);
        let waited = tokio::time::timeout(Duration::from_millis(step), responses.recv()).await;
        let (over, healed) = {
            let shared = client.shared.lock();
            (shared.stop, shared.healed)
        };
        match waited {
            Ok(Some(response)) if response.canceled => break,
            Ok(Some(_)) => {}
            // The member closed the stream.
            Ok(None) => break,
            Err(_) => {
                left -= step;
                if client.rng.percent(30) {
                    let shared = client.shared.lock();
                    let message = Message::WatchProgress(number);
                    shared.outbox.put(Endpoint::Clients, Endpoint::Host(to), message);
                }
            }
        }
        // The final comparison checks that watches alive at the end of the run have received every event.
        if over {
            std::future::pending::<()>().await;
        }
        if left == 0 && !healed {
            break;
        }
        left = left.max(1);
    }
    let mut shared = client.shared.lock();
    shared.streams.remove(&number);
    let message = Message::WatchClose(number);
    shared.outbox.put(Endpoint::Clients, Endpoint::Host(to), message);
    number
}

fn choose(client: &mut Client, config: &SimConfig) -> pb::WatchCreateRequest {
    let (current, compacted) = {
        let shared = client.shared.lock();
        (
            shared.checker.kv_model.revision,
            shared.checker.kv_model.compacted,
        )
    };
    let near =
        |base: i64, client: &mut Client, by: u64| base + client.rng.below(2 * by + 1) as i64 - by as i64;
    let start_revision = match client.rng.below(8) {
        0 | 1 => 0,
        2 => near(current, client, 100).max(1),
        3 => current + client.rng.below(50) as i64,
        4 | 5 => near(compacted, client, 1).max(1),
        6 => compacted.max(1),
        _ => near(current, client, 10).max(1),
    };
    let key: Bytes = format!("k{}", client.rng.below(config.keys)).into();
    let (key, range_end) = match client.rng.below(4) {
        0 => (key, Bytes::new()),
        1 => (key, "l".into()),
        2 => (Bytes::from_static(b"\0"), Bytes::from_static(b"\0")),
        _ => ("k".into(), "l".into()),
    };
    let filters = match client.rng.below(10) {
        0 => vec![0],
        1 => vec![1],
        _ => Vec::new(),
    };
    pb::WatchCreateRequest {
        key,
        range_end,
        start_revision,
        progress_notify: client.rng.percent(50),
        filters,
        prev_kv: client.rng.percent(50),
        ..Default::default()
    }
}
