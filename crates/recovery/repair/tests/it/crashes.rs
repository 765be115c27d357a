//! After each crash, the damaged files still exist, and the next start completes the repair. In the end:
//!
//! - the member has an intact store, and a log that continues from it,
//! - an intact log has its vote, and every entry that is not in the store and can still be committed,
//! - only the files of the last repair are kept.

use crate::world::{IDENTITY, LAST, MARKER, ROTTEN, STATE, World, position_of, write_store};
use raft_engine::consensus::HardState;
use repair::{Error, Part, Record, Repair, RepairBug, Site, diagnose};
use wal::Wal;

type Check<T = ()> = Result<T, String>;

macro_rules! ensure {
    ($condition:expr) => {
        let holds: bool = $condition;
        if !holds {
            return Err(format!("line {}: {}", line!(), stringify!($condition)));
        }
    };
}

#[derive(Clone, Copy, Debug)]
struct Case {
    is_store_damaged: bool,
    is_log_damaged: bool,
    /// Index and term of the healthy member's store.
    source: (u64, u64),
}

const fn case(is_store_damaged: bool, is_log_damaged: bool, source: (u64, u64)) -> Case {
    Case {
        is_store_damaged,
        is_log_damaged,
        source,
    }
}

const CASES: [Case; 7] = [
    case(true, false, (13, 2)),
    case(true, false, (MARKER, 2)),
    // The end of the log was never committed.
    case(true, false, (18, 3)),
    case(true, false, (30, 4)),
    case(true, false, (30, 6)),
    case(false, true, (17, 2)),
    case(true, true, (17, 2)),
];

/// Does what a starting member does. Before the right store, the others deliver a corrupt and an outdated one.
fn start(site: &Site, world: &World, case: Case) -> Check<repair::Result<()>> {
    let mut attempt = 0;
    let mut run = || {
        let mut repair = match Repair::resume(site.clone())? {
            Some(repair) => repair,
            None => match diagnose(site, &world.path("store"))? {
                Some(damage) => Repair::begin(site.clone(), IDENTITY, damage, 1)?,
                None => return Ok(()),
            },
        };
        while let Some(request) = repair.advance()? {
            attempt += 1;
            let position = match attempt {
                2 if !case.is_log_damaged => (MARKER - 1, 2),
                10.. => break,
                _ if request.needs_new_entry => (LAST + 1, STATE.term),
                _ => case.source,
            };
            write_store(&request.dir, position, attempt == 1);
            match repair.accept() {
                Err(Error::Unusable(_)) => {}
                accepted => accepted?,
            }
        }
        Ok(())
    };
    let result = run();
    ensure!(attempt < 10);
    Ok(result)
}

/// Checks that the member's own data still exists.
fn check_kept(world: &World, case: Case, segments: usize) -> Check {
    let stores = ["store.2", "damaged.2.store.2"].map(|name| position_of(&world.path(name)));
    ensure!(stores.contains(&Some((12, 2))));
    let kept = world.segments(".wal").len() + world.segments(".broken").len();
    ensure!(!case.is_log_damaged || kept >= segments);
    Ok(())
}

fn check_repaired(world: &World, case: Case, segments: usize) -> Check {
    check_kept(world, case, segments)?;
    let record = Record::load(world.dir.path()).unwrap().ok_or("no record")?;
    ensure!(!record.is_pending() && record.completed == 1);
    ensure!((record.damage.part == Part::Log) == case.is_log_damaged);
    ensure!(!world.path("store").join(ROTTEN).exists());
    ensure!(!world.path("damaged.1.store.1").exists() && world.path("damaged.1.notes").exists());
    let (index, term) = position_of(&world.path("store")).ok_or("no store")?;
    let log = Wal::inspect(&world.log.crash(1)).map_err(|error| error.to_string())?;
    let log = log.ok_or("no log")?.recovered;
    let positions = log.entries.iter().map(|entry| (entry.index, entry.term));
    let positions: Vec<_> = [(log.marker.index, log.marker.term)]
        .into_iter()
        .chain(positions)
        .collect();
    ensure!(positions.contains(&(index, term)));
    ensure!(positions.iter().any(|(index, term)| (*term, *index) >= (2, LAST)));
    let state = HardState::decode(log.hard_state).ok_or("no hard state")?;
    let (term, vote) = match case.is_log_damaged {
        true => (term, IDENTITY.0),
        false if term > STATE.term => (term, 0),
        false => (STATE.term, STATE.vote),
    };
    ensure!((state.term, state.vote) == (term, vote));
    ensure!(world.segments(".broken").len() == if case.is_log_damaged { segments } else { 0 });
    Ok(())
}

/// Crashes after each operation. Returns the number of states from which the repair was completed.
fn crash_everywhere(case: Case) -> Check<usize> {
    let mut states = 0;
    for in_log in [false, true] {
        for operation in 0.. {
            let world = World::new(case.is_store_damaged, case.is_log_damaged);
            let segments = world.segments(".wal").len();
            let durable = world.dir.path().join("durable");
            let at = |reason: String| format!("{case:?}, in log: {in_log}, operation {operation}: {reason}");
            if start(&world.failing_site(in_log, operation, &durable), &world, case)
                .map_err(at)?
                .is_ok()
            {
                check_repaired(&world, case, segments).map_err(at)?;
                break;
            }
            for world in world.crashes(&durable) {
                check_kept(&world, case, segments).map_err(at)?;
                start(&world.site(), &world, case)
                    .map_err(at)?
                    .map_err(|error| at(error.to_string()))?;
                check_repaired(&world, case, segments).map_err(at)?;
                states += 1;
            }
        }
    }
    Ok(states)
}

#[test]
fn a_repair_survives_a_crash_at_each_operation() {
    for case in CASES {
        let states = crash_everywhere(case).unwrap();
        println!("{case:?}: {states} states");
        assert!(states > 100);
    }
}

seeded_bugs::test_detection!(bugs_in_a_repair_are_found, RepairBug, || {
    // Most bugs show without a crash, which is much cheaper.
    let plain = |case: Case| {
        let world = World::new(case.is_store_damaged, case.is_log_damaged);
        let segments = world.segments(".wal").len();
        start(&world.site(), &world, case)?.map_err(|error| error.to_string())?;
        check_repaired(&world, case, segments)
    };
    CASES.into_iter().any(|case| plain(case).is_err()) || crash_everywhere(CASES[0]).is_err()
});

#[test]
fn intact_or_missing_files_are_no_reason_for_a_repair() {
    let world = World::new(false, false);
    assert_eq!(diagnose(&world.site(), &world.path("store")).unwrap(), None);
    assert_eq!(diagnose(&world.site(), &world.path("store.9")).unwrap(), None);
    let unmounted = World {
        log: wal::MemoryDir::new(),
        ..World::new(true, false)
    };
    assert_eq!(
        diagnose(&unmounted.site(), &unmounted.path("store")).unwrap(),
        None
    );
}

#[test]
fn a_repair_without_a_source_changes_nothing_and_can_be_cancelled() {
    let world = World::new(true, false);
    let damage = diagnose(&world.site(), &world.path("store")).unwrap().unwrap();
    let mut repair = Repair::begin(world.site(), IDENTITY, damage, 1).unwrap();
    let request = repair.advance().unwrap().unwrap();
    assert_eq!((request.index_min, request.needs_new_entry), (MARKER, false));
    // A store of another history.
    write_store(&request.dir, (12, 3), false);
    assert!(repair.accept().unwrap_err().to_string().contains("contradicts"));
    assert!(repair.cancel().unwrap());
    assert!(Repair::resume(world.site()).unwrap().is_none());
    assert_eq!(position_of(&world.path("store")), Some((12, 2)));
    assert!(world.path("damaged.1.store.1").exists());
}

#[test]
fn the_log_of_another_member_is_not_changed() {
    let world = World::new(true, false);
    let damage = diagnose(&world.site(), &world.path("store")).unwrap().unwrap();
    let mut repair = Repair::begin(world.site(), (8, IDENTITY.1), damage, 1).unwrap();
    assert!(
        repair
            .advance()
            .unwrap_err()
            .to_string()
            .contains("does not belong")
    );
}
