//! A running uploader, while names and claims appear in its destination. None of them may stop its member.

use super::listing::{CLUSTER, path};
use super::seal;
use crate::wire::Input;
use backup::{Archive, MemoryDestination, Options, Role, Snapshot, Uploader};
use futures::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Objects in one input. The member applies one entry before each.
const OBJECTS_MAX: usize = 20;
/// Entries that the member has applied at its start.
const ENTRIES: u64 = 8;
const COMMAND: &[u8] = b"put";

/// The only member of a cluster.
struct Member {
    applied: AtomicU64,
    started: Instant,
}

impl backup::Member for Member {
    fn ids(&self) -> (u64, u64) {
        (CLUSTER, 1)
    }

    fn role(&self) -> (Role, u64) {
        (Role::Candidate { rank: 0 }, 1)
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Snapshot, String>> {
        let index = self.applied();
        Box::pin(async move {
            Ok(Snapshot {
                index,
                revision: index as i64,
                hash: Box::new(|| None),
                write: Box::new(|out| out.write_all(b"keys")),
            })
        })
    }

    fn time_ms(&self) -> u64 {
        self.started.elapsed().as_millis() as u64
    }

    fn founding(&self) -> Option<u128> {
        Some(1)
    }

    fn applied(&self) -> u64 {
        self.applied.load(Relaxed)
    }

    fn members(&self) -> Option<Vec<u8>> {
        Some(b"[]".to_vec())
    }
}

/// Returns the checksum of the member's log at an index, so that it takes a timeline for its own.
pub(crate) fn checksum(index: u64) -> u32 {
    let indexes = 1..=index.min(ENTRIES + OBJECTS_MAX as u64);
    indexes.fold(0, |sum, index| {
        state_machine::lineage::checksum(sum, index, 1, Some(COMMAND))
    })
}

/// Reads objects: a byte for the seconds before it appears, its path, and its length-prefixed content. Returns whether the
/// backup can be restored at the end.
pub(crate) fn run(data: &[u8]) -> bool {
    let mut builder = tokio::runtime::Builder::new_current_thread();
    let runtime = builder.enable_time().start_paused(true).build();
    runtime
        .expect("a runtime can be built")
        .block_on(upload(Input(data)))
}

async fn upload(mut input: Input<'_>) -> bool {
    let (started, applied) = (Instant::now(), AtomicU64::new(0));
    let member = Arc::new(Member { applied, started });
    let destination = MemoryDestination::new(move || started.elapsed().as_millis() as u64);
    let archive = Arc::new(Archive::new(&prometheus::Registry::new()).expect("the registry is empty"));
    let apply = || {
        let index = member.applied.fetch_add(1, Relaxed) + 1;
        archive.append(
            [(index, 1, Some(COMMAND))],
            index as i64,
            backup::Member::time_ms(&*member),
        );
    };
    (0..ENTRIES).for_each(|_| apply());
    let options = Options {
        destination: String::new(),
        interval: Duration::from_secs(1),
        snapshot_interval: Duration::from_secs(20),
        retention: Duration::from_secs(10),
        key: None,
    };
    let uploader = Uploader::in_memory(options, &destination, archive.clone(), member.clone());
    let disturb = async {
        for _ in 0..OBJECTS_MAX {
            let Some((seconds, path)) = input.byte().zip(path(&mut input)) else {
                break;
            };
            if seconds % 4 > 0 {
                sleep(Duration::from_secs(u64::from(seconds % 4))).await;
            }
            apply();
            let object = seal(&path, None, input.piece().unwrap_or_default());
            destination
                .put_file(&path, object)
                .await
                .expect("memory does not fail");
        }
        sleep(Duration::from_secs(45)).await;
        apply();
    };
    uploader.run(disturb).await;
    let _ = archive.problem(0);
    archive.restorable().is_some()
}
