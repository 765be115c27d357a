//! The uploader with storage that works, and with storage that fails.

use crate::faulty::{Fault, FaultyStore};
use backup::{
    Archive, Destination, Entry, Error, Key, KvHash, Member, MemoryDestination, Object, Options, PlanError,
    Reader, Result, Role, Snapshot, Target, Uploader,
};
use futures::future::BoxFuture;
use object_store::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;

const HASH: KvHash = KvHash {
    hash: 7,
    compact_revision: 1,
    revision: 2,
};
const COMMAND: &[u8] = b"put";

/// A member that always believes that it must upload. Its snapshot consists of its applied index, and some bytes.
struct Candidate {
    id: u64,
    started: Instant,
    applied: AtomicU64,
    snapshot_bytes: usize,
}

impl Member for Candidate {
    fn ids(&self) -> (u64, u64) {
        (1, self.id)
    }

    fn role(&self) -> (Role, u64) {
        (Role::Candidate { rank: 0 }, 2)
    }

    fn snapshot(&self) -> BoxFuture<'_, Result<Snapshot, String>> {
        let index = self.applied.load(Ordering::Relaxed);
        let bytes = self.snapshot_bytes;
        let snapshot = Snapshot {
            index,
            revision: index as i64,
            hash: Box::new(|| Some(HASH)),
            write: Box::new(move |out| {
                out.write_all(&index.to_le_bytes())?;
                out.write_all(&vec![1; bytes])
            }),
        };
        Box::pin(std::future::ready(Ok(snapshot)))
    }

    fn time_ms(&self) -> u64 {
        1_000_000 + self.started.elapsed().as_millis() as u64
    }

    fn members(&self) -> Option<Vec<u8>> {
        Some(vec![(self.applied.load(Ordering::Relaxed) / 10).min(3) as u8])
    }
}

/// A running uploader.
struct Setup {
    store: FaultyStore,
    registry: prometheus::Registry,
    archive: Arc<Archive>,
    member: Arc<Candidate>,
    key: Option<Key>,
    stop: Option<oneshot::Sender<()>>,
    task: tokio::task::JoinHandle<()>,
}

impl Setup {
    fn start(store: &FaultyStore, key: Option<Key>, snapshot_bytes: usize) -> Setup {
        Setup::start_member(2, store, key, snapshot_bytes)
    }

    fn start_member(id: u64, store: &FaultyStore, key: Option<Key>, snapshot_bytes: usize) -> Setup {
        let registry = prometheus::Registry::new();
        let archive = Arc::new(Archive::new(&registry).unwrap());
        let member = Arc::new(Candidate {
            id,
            started: Instant::now(),
            applied: AtomicU64::new(0),
            snapshot_bytes,
        });
        let options = options(key.clone());
        let opened = store.clone();
        let open = move || Ok(destination(&opened));
        let uploader = Uploader::new(options, Arc::new(open), archive.clone(), member.clone());
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(uploader.run(async {
            let _ = stopped.await;
        }));
        Setup {
            store: store.clone(),
            registry,
            archive,
            member,
            key,
            stop: Some(stop),
            task,
        }
    }

    /// Applies entries up to `last`.
    fn apply(&self, last: u64) {
        let applied = self.member.applied.swap(last, Ordering::Relaxed);
        let entries = (applied + 1..=last).map(|index| (index, 1, (index % 5 != 0).then_some(COMMAND)));
        self.archive.append(entries, last as i64, self.member.time_ms());
    }

    fn gauge(&self, name: &str) -> f64 {
        let families = self.registry.gather();
        let family = families.iter().find(|family| family.name() == name).expect(name);
        family.get_metric()[0].get_gauge().get_value()
    }

    async fn stop(&mut self) {
        drop(self.stop.take());
        (&mut self.task).await.unwrap();
    }

    /// Restores everything. Returns the index of the snapshot, and the last entry.
    fn restore(&self) -> Result<(u64, u64)> {
        let (destination, keys) = (destination(&self.store), self.key.iter().cloned().collect());
        // The test runs in a runtime, and the reader has its own.
        std::thread::spawn(move || restore(Reader::new(destination, keys)?))
            .join()
            .unwrap()
    }

    async fn wait_restorable(&self, last: u64) {
        let mut found = None;
        for _ in 0..10_000 {
            found = Some(self.restore());
            if matches!(found, Some(Ok((_, end))) if end == last) {
                return;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        panic!("{last} cannot be restored: {found:?}");
    }
}

fn options(key: Option<Key>) -> Options {
    Options {
        destination: "memory".to_owned(),
        interval: Duration::from_secs(1),
        snapshot_interval: Duration::from_secs(3600),
        retention: Duration::from_secs(7200),
        key,
    }
}

async fn objects(store: &FaultyStore) -> Vec<Object> {
    let listing = destination(store).list().await.unwrap();
    listing
        .iter()
        .filter_map(|(path, _)| Object::parse(path))
        .collect()
}

fn destination(store: &FaultyStore) -> Destination {
    Destination::new(Arc::new(store.clone()), Path::from("some/path"))
}

fn restore(reader: Reader) -> Result<(u64, u64)> {
    let catalog = reader.catalog()?;
    let mut newest_first = catalog.timelines.iter().rev();
    let found = newest_first
        .find_map(|(timeline, objects)| Some((*timeline, objects, objects.base(Target::Latest)?)));
    let (timeline, objects, base) = found.ok_or_else(|| Error::Destination(PlanError::Empty.to_string()))?;
    let mut database = Vec::new();
    let hash = reader.snapshot(timeline, &base, &mut database)?;
    assert_eq!(hash, Some(HASH));
    assert_eq!(database[..8], base.index.to_le_bytes());
    let mut reached = base.index;
    for segment in objects.chain(base.index).0 {
        let entries = reader.entries(timeline, &segment)?.expect("the segment exists");
        let start = reached;
        for Entry { index, command, .. } in entries.into_iter().filter(|entry| entry.index > start) {
            assert_eq!(index, reached + 1);
            assert_eq!(command.as_deref(), (index % 5 != 0).then_some(COMMAND));
            reached = index;
        }
    }
    Ok((base.index, reached))
}

#[tokio::test(start_paused = true)]
async fn snapshot_and_log_are_uploaded_and_small_segments_merged() {
    let store = FaultyStore::new(Fault::None);
    // The snapshot has several parts.
    let mut setup = Setup::start(&store, Key::parse(&"7f".repeat(32)), 20 << 20);
    setup.apply(10);
    setup.wait_restorable(10).await;
    for last in 11..300 {
        setup.apply(last);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    setup.apply(300);
    setup.stop().await;
    assert_eq!(
        setup.restore().unwrap(),
        (10, 300),
        "the last entries are uploaded at the end"
    );
    let objects = destination(&store).list().await.unwrap();
    assert!(objects.len() < 200, "{} objects", objects.len());
}

/// Fault: writes wait for the destination, or an unusable backup is not reported.
#[tokio::test(start_paused = true)]
async fn a_failing_destination_delays_only_the_backup() {
    for fault in [Fault::Denied, Fault::Full] {
        let store = FaultyStore::new(fault);
        let setup = Setup::start(&store, None, 100);
        for last in 1..200 {
            setup.apply(last);
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let problem = setup.archive.problem(setup.member.time_ms()).expect("a problem");
        let cause = if fault == Fault::Full {
            "no space left"
        } else {
            "access denied"
        };
        assert!(problem.contains(cause), "{problem}");
        store.set(Fault::None);
        setup.wait_restorable(199).await;
        while setup.archive.problem(setup.member.time_ms()).is_some() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_destination_without_responses_is_reported() {
    let store = FaultyStore::new(Fault::Silent);
    let setup = Setup::start(&store, None, 100);
    setup.apply(5);
    tokio::time::sleep(Duration::from_secs(100)).await;
    let problem = setup.archive.problem(setup.member.time_ms()).expect("a problem");
    assert!(problem.contains("behind"), "{problem}");
    store.set(Fault::None);
    setup.wait_restorable(5).await;
}

/// Fault: an upload whose response was lost is repeated, and the log then has a gap or a wrong order.
#[tokio::test(start_paused = true)]
async fn repeated_uploads_are_harmless() {
    let store = FaultyStore::new(Fault::None);
    let setup = Setup::start(&store, None, 100);
    setup.apply(5);
    setup.wait_restorable(5).await;
    store.set(Fault::ResponseLost);
    for last in 6..50 {
        setup.apply(last);
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    store.set(Fault::None);
    setup.apply(60);
    setup.wait_restorable(60).await;
}

/// Fault: two members that both believe that they must upload damage the backup of each other.
#[tokio::test(start_paused = true)]
async fn two_uploaders_are_harmless() {
    let store = FaultyStore::new(Fault::None);
    let setups = [2, 3].map(|id| Setup::start_member(id, &store, None, 100));
    setups.iter().for_each(|setup| setup.apply(1));
    setups[0].wait_restorable(1).await;
    for last in 2..200 {
        setups.iter().for_each(|setup| setup.apply(last));
        tokio::time::sleep(Duration::from_secs(1)).await;
        let (_, end) = setups[0].restore().unwrap();
        assert!(end + 5 > last, "only {end} of {last} can be restored");
    }
    setups[0].wait_restorable(199).await;
}

/// Fault: after an outage that exceeds the buffer, the log continues although entries are missing.
#[tokio::test(start_paused = true)]
async fn a_long_outage_leads_to_a_new_snapshot() {
    let store = FaultyStore::new(Fault::None);
    let setup = Setup::start(&store, None, 100);
    setup.apply(5);
    setup.wait_restorable(5).await;
    store.set(Fault::Full);
    let large = vec![0; 1 << 20];
    for index in 6..100 {
        setup.member.applied.store(index, Ordering::Relaxed);
        let entry = (index, 1, Some(&large[..]));
        setup
            .archive
            .append([entry], index as i64, setup.member.time_ms());
    }
    store.set(Fault::None);
    for _ in 0..1000 {
        let found = setup.restore();
        if matches!(found, Ok((99, 99))) {
            // Not a skip: the awaited snapshot exists.
            return;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    panic!("no new snapshot: {:?}", setup.restore());
}

/// Fault: the base snapshot disappears, and the uploader continues a log that cannot be restored.
#[tokio::test(start_paused = true)]
async fn a_lost_snapshot_is_replaced() {
    let store = FaultyStore::new(Fault::None);
    let setup = Setup::start(&store, None, 100);
    setup.apply(5);
    setup.wait_restorable(5).await;
    setup.apply(9);
    setup.wait_restorable(9).await;
    let listing = destination(&store).list().await.unwrap();
    let objects = listing.iter().filter_map(|(path, _)| backup::Object::parse(path));
    let snapshots: Vec<_> = objects
        .filter(|object| matches!(object, backup::Object::Snapshot(..)))
        .collect();
    destination(&store).delete(&snapshots).await.unwrap();
    store.set(Fault::Full);
    tokio::time::sleep(Duration::from_secs(100)).await;
    let problem = setup.archive.problem(setup.member.time_ms()).expect("a problem");
    assert!(problem.contains("behind"), "{problem}");
    store.set(Fault::None);
    setup.wait_restorable(9).await;
}

/// Fault: the metrics of a member whose uploader has died stand still at good values.
#[tokio::test(start_paused = true)]
async fn a_dead_task_is_reported() {
    let setup = Setup::start(&FaultyStore::new(Fault::None), None, 100);
    setup.apply(5);
    setup.wait_restorable(5).await;
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert_eq!(setup.gauge("quorate_backup_pending_seconds"), 0.0);
    assert_eq!(setup.gauge("quorate_backup_restorable_revision"), 5.0);
    let point = setup.archive.restorable().unwrap();
    assert!(
        point.time_ms + 10_000 > setup.member.time_ms(),
        "an idle backup is up to date"
    );
    setup.task.abort();
    setup.apply(6);
    tokio::time::sleep(Duration::from_secs(130)).await;
    assert_eq!(setup.gauge("quorate_backup_pending_seconds"), 130.0);
    assert_eq!(setup.gauge("quorate_backup_uploading"), 0.0);
    let time = setup.gauge("quorate_backup_restorable_timestamp_seconds");
    assert_eq!(time, (point.time_ms / 1000) as f64);
    assert_eq!(
        setup.archive.problem(0).unwrap(),
        "continuous backup is 130s behind (restorable up to revision 5): its task has stopped; restart this member"
    );
}

/// Fault: one stalled upload stops all base snapshots, or its parts stay in the bucket.
#[tokio::test(start_paused = true)]
async fn a_stalled_snapshot_is_aborted_and_repeated() {
    let store = FaultyStore::new(Fault::PartsStall);
    let setup = Setup::start(&store, None, 100);
    setup.apply(5);
    while store.aborted.load(Ordering::Relaxed) == 0 {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let problem = setup.archive.problem(0).unwrap();
    assert!(problem.contains("does not respond"), "{problem}");
    store.set(Fault::None);
    setup.wait_restorable(5).await;
}

#[tokio::test(start_paused = true)]
async fn storage_without_conditional_writes_works() {
    let setup = Setup::start(&FaultyStore::new(Fault::NoConditions), None, 100);
    for last in [5, 9] {
        setup.apply(last);
        setup.wait_restorable(last).await;
    }
}

/// Fault: with credentials that release 5c7bd85 accepted, nothing expires and the destination grows for ever.
#[tokio::test(start_paused = true)]
async fn old_objects_expire_without_permission_to_read() {
    let store = FaultyStore::new(Fault::WriteOnly);
    let mut setup = Setup::start(&store, None, 100);
    for last in 1..=31 {
        setup.apply(last);
        tokio::time::sleep(Duration::from_secs(600)).await;
    }
    setup.stop().await;
    let found = objects(&store).await;
    let snapshots = found
        .iter()
        .filter(|object| matches!(object, Object::Snapshot(..)));
    assert!((2..=4).contains(&snapshots.count()), "{found:?}");
    store.set(Fault::None);
    assert_eq!(setup.restore().unwrap().1, 31);
}

/// Fault: a member that takes over gives the entries of an unfinished upload its own times.
#[tokio::test(start_paused = true)]
async fn a_claimed_segment_is_completed_with_its_times() {
    let store = FaultyStore::new(Fault::None);
    let first = Setup::start(&store, None, 100);
    first.apply(4);
    first.wait_restorable(4).await;
    store.set(Fault::NoSegments);
    let applied_ms = first.member.time_ms();
    first.apply(7);
    tokio::time::sleep(Duration::from_secs(5)).await;
    first.task.abort();
    store.set(Fault::None);
    // Its clock is behind that of the first.
    let second = Setup::start_member(3, &store, None, 100);
    second.apply(9);
    second.wait_restorable(9).await;
    let segments = objects(&store)
        .await
        .into_iter()
        .filter_map(|object| match object {
            Object::Segment(_, name) if name.first > 4 => {
                Some((name.first, name.last, name.member, name.time_ms))
            }
            _ => None,
        });
    assert_eq!(
        segments.collect::<Vec<_>>(),
        [(5, 7, 2, applied_ms), (8, 9, 3, applied_ms)]
    );
}

/// Fault: a damaged base snapshot counts as a base, or the newest state needs a key that no member has.
#[tokio::test(start_paused = true)]
async fn a_damaged_snapshot_and_one_with_another_key_are_replaced() {
    let store = FaultyStore::new(Fault::None);
    let mut first = Setup::start(&store, Key::parse(&"7f".repeat(32)), 100);
    first.apply(4);
    first.wait_restorable(4).await;
    first.stop().await;
    let second = Setup::start(&store, None, 100);
    second.apply(4);
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert_eq!(second.gauge("quorate_backup_uploading"), 1.0);
    let mut snapshots = objects(&store).await;
    snapshots.retain(|object| matches!(object, Object::Snapshot(..)));
    assert_eq!((snapshots.len(), second.restore().unwrap()), (2, (4, 4)));
    let newest = snapshots[1];
    destination(&store).put(&newest, "QRT".into()).await.unwrap();
    second.wait_restorable(4).await;
}

/// Fault: a mount that hangs keeps the member from stopping.
#[test]
fn a_hung_mount_does_not_block_the_stop() {
    let (release, hung) = std::sync::mpsc::channel::<()>();
    let (entered, has_entered) = std::sync::mpsc::channel();
    let hung = std::sync::Mutex::new(hung);
    let open = move || {
        let _ = entered.send(());
        let _ = hung.lock().unwrap().recv();
        Err(Error::Destination("unmounted".to_owned()))
    };
    let archive = Arc::new(Archive::new(&prometheus::Registry::new()).unwrap());
    let member = Arc::new(Candidate {
        id: 2,
        started: Instant::now(),
        applied: AtomicU64::new(0),
        snapshot_bytes: 0,
    });
    let (stop, stopped) = oneshot::channel::<()>();
    let uploader = Uploader::new(options(None), Arc::new(open), archive, member);
    let finished = uploader
        .spawn(async { drop(stopped.await) }, std::future::pending())
        .unwrap();
    has_entered.recv().unwrap();
    drop(stop);
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(finished);
    drop(release);
}

/// Uploads 35 entries with an outage in between, on a paused runtime without other threads.
fn simulate_in_memory(key: Option<Key>) -> MemoryDestination {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true);
    let runtime = runtime.thread_name_fn(|| panic!("a thread is started"));
    runtime.build().unwrap().block_on(async {
        let member = Arc::new(Candidate {
            id: 2,
            started: Instant::now(),
            applied: AtomicU64::new(0),
            snapshot_bytes: 100,
        });
        let clock = member.clone();
        let destination = MemoryDestination::new(move || clock.time_ms());
        let archive = Arc::new(Archive::new(&prometheus::Registry::new()).unwrap());
        let uploader = Uploader::in_memory(options(key), &destination, archive.clone(), member.clone());
        let writes = async {
            for index in 1..=35 {
                destination.set_reachable(!(12..15).contains(&index));
                member.applied.store(index, Ordering::Relaxed);
                let entry = (index, 1, (index % 5 != 0).then_some(COMMAND));
                archive.append([entry], index as i64, member.time_ms());
                tokio::time::sleep(Duration::from_secs(20)).await;
            }
        };
        uploader.run(writes).await;
        destination
    })
}

#[test]
fn a_run_in_memory_is_deterministic_and_stores_the_newest_members() {
    let key = Key::parse(&"7f".repeat(32));
    let run = || {
        Reader::new(
            simulate_in_memory(key.clone()).open(),
            key.iter().cloned().collect(),
        )
        .unwrap()
    };
    let (reader, again) = (run(), run());
    let listing = reader.listing().unwrap();
    assert_eq!(listing, again.listing().unwrap());
    let timeline = *reader.catalog().unwrap().timelines.keys().next().unwrap();
    assert_eq!(reader.members(timeline).unwrap(), Some(vec![3]));
    let lists = listing.iter().filter(|(path, _)| path.contains("/members/"));
    assert_eq!(lists.count(), 1, "earlier lists are deleted");
    assert_eq!(restore(reader).unwrap(), (1, 35));
}

/// Fault: a write that waits for the configured interval counts as a problem.
#[tokio::test(start_paused = true)]
async fn a_long_interval_is_not_a_problem() {
    let member = Arc::new(Candidate {
        id: 2,
        started: Instant::now(),
        applied: AtomicU64::new(0),
        snapshot_bytes: 0,
    });
    let archive = Arc::new(Archive::new(&prometheus::Registry::new()).unwrap());
    let (mut options, destination) = (options(None), MemoryDestination::new(|| 1_000_000));
    options.interval = Duration::from_secs(120);
    let uploader = Uploader::in_memory(options, &destination, archive.clone(), member.clone());
    let writes = async {
        for index in 1..=30 {
            member.applied.store(index, Ordering::Relaxed);
            archive.append([(index, 1, Some(COMMAND))], index as i64, member.time_ms());
            tokio::time::sleep(Duration::from_secs(10)).await;
            assert_eq!(archive.problem(0), None);
        }
        destination.set_reachable(false);
        tokio::time::sleep(Duration::from_secs(190)).await;
        assert!(archive.problem(0).is_some());
    };
    uploader.run(writes).await;
}

#[tokio::test(start_paused = true)]
async fn a_listing_that_breaks_off_is_repeated() {
    let store = FaultyStore::new(Fault::None);
    let mut setup = Setup::start(&store, None, 100);
    setup.apply(4);
    setup.wait_restorable(4).await;
    setup.stop().await;
    let complete = destination(&store).list().await.unwrap();
    store.set(Fault::ListingBreaksOnce);
    assert_eq!(destination(&store).list().await.unwrap(), complete);
}

/// Fault: the file of a base snapshot that a crash has interrupted stays for ever.
#[tokio::test(start_paused = true)]
async fn an_old_unfinished_upload_is_deleted_from_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let location = backup::Location::Directory(dir.path().to_owned());
    let member = Arc::new(Candidate {
        id: 2,
        started: Instant::now(),
        applied: AtomicU64::new(1),
        snapshot_bytes: 0,
    });
    let archive = Arc::new(Archive::new(&prometheus::Registry::new()).unwrap());
    archive.append([(1, 1, Some(COMMAND))], 1, member.time_ms());
    let uploader = Uploader::new(
        options(None),
        Arc::new(move || location.open()),
        archive.clone(),
        member,
    );
    let crash = async {
        while archive.restorable().is_none() {
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        let folder = dir
            .path()
            .join(format!("{}/snapshot", archive.restorable().unwrap().timeline));
        let [old, new] = [1, 2].map(|number| folder.join(format!("0000000000000009-9-9-2#{number}")));
        std::fs::write(&new, "part").unwrap();
        std::fs::File::create(&old)
            .unwrap()
            .set_modified(std::time::UNIX_EPOCH)
            .unwrap();
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!((old.exists(), new.exists()), (false, true));
    };
    uploader.run(crash).await;
}
