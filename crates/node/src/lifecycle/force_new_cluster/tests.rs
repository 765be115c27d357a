//! Model of `--force-new-cluster`: every short log, with every commit index and applied index, and a power failure at
//! every operation on the disk. The operator repeats the start after each.

use super::*;
use std::sync::Arc;
use wal::{FaultyDir, MemoryDir};

const OWN: MemberId = MemberId(1);
const OPTIONS: wal::Options = wal::Options {
    segment_bytes: 4096,
    background: false,
    fsync: true,
};

fn member(id: u64, is_learner: bool) -> Member {
    Member {
        id: MemberId(id),
        peer_urls: vec![format!("http://m{id}:2380")],
        is_learner,
        name: String::new(),
        client_urls: Vec::new(),
    }
}

/// Returns the kind and the data of every entry that a log can have.
fn alphabet() -> Vec<(u8, Vec<u8>)> {
    const ADD_LEARNER: i32 = 3;
    let changes = [
        (ADD_LEARNER, Change::Add(member(1, true))),
        (ADD_VOTER, Change::Promote(OWN)),
        (REMOVE, Change::Remove(OWN)),
        (ADD_VOTER, Change::Add(member(4, false))),
        (REMOVE, Change::Remove(MemberId(3))),
    ];
    let encode = |(kind, change): (i32, Change)| ConfChange {
        kind,
        member: change.member().0,
        context: change.encode(),
    };
    let changes = changes.map(|change| (wal::Entry::CONF_CHANGE, encode(change).encode_to_vec()));
    [(wal::Entry::NORMAL, b"write".to_vec())]
        .into_iter()
        .chain(changes)
        .collect()
}

/// Applies the entries as a member does: a change that the rules reject has no effect.
fn replay(first: &Cluster, entries: &[wal::Entry]) -> Cluster {
    let mut cluster = first.clone();
    for entry in entries
        .iter()
        .filter(|entry| entry.kind == wal::Entry::CONF_CHANGE)
    {
        let change = ConfChange::decode(entry.data.clone()).unwrap();
        let kind = match change.kind {
            ADD_VOTER => state_machine::membership::ChangeKind::AddVoter,
            REMOVE => state_machine::membership::ChangeKind::Remove,
            _ => state_machine::membership::ChangeKind::AddLearner,
        };
        let change = Change::decode(kind, MemberId(change.member), &change.context).unwrap();
        let _ = cluster.apply(&change, None);
    }
    cluster
}

fn write(log: &[&(u8, Vec<u8>)], commit: u64) -> MemoryDir {
    let disk = MemoryDir::new();
    let mut wal = Wal::create_in(Arc::new(disk.clone()), b"", OPTIONS).unwrap();
    let state = HardState {
        term: 1,
        vote: 0,
        commit,
    }
    .encode();
    let entries = (1..).zip(log).map(|(index, (kind, data))| Record::Entry {
        kind: *kind,
        index,
        term: 1,
        data,
    });
    wal.append(&entries.chain([Record::State(&state)]).collect::<Vec<_>>())
        .unwrap();
    wal.sync().unwrap();
    disk
}

fn read(disk: &MemoryDir) -> Recovered {
    Wal::open_in(Arc::new(disk.clone()), OPTIONS).unwrap().1
}

/// Starts with the flag. Returns whether that succeeded, and the disk after a power failure.
fn force(disk: &MemoryDir, store: &Cluster, failure: Option<u64>, seed: u64) -> (bool, MemoryDir) {
    let disk = disk.crash(seed);
    let faulty = FaultyDir::new(Arc::new(disk.clone()));
    let (mut wal, recovered) = Wal::open_in(Arc::new(faulty.clone()), OPTIONS).unwrap();
    if let Some(operations) = failure {
        faulty.fail_after(operations, 5);
    }
    let result = force_single_voter(&mut wal, &recovered, OWN, store, None, None);
    (result.is_ok(), disk.crash(seed))
}

fn check(first: &Cluster, log: &[&(u8, Vec<u8>)], commit: usize, applied: usize) -> Result<(), String> {
    let disk = write(log, commit as u64);
    let before = read(&disk).entries;
    if before[..commit].iter().any(|entry| removes(entry, OWN)) {
        // A member that was removed does not start.
        return Ok(());
    }
    let store = replay(first, &before[..applied]);
    let needed = before.iter().take_while(|entry| !removes(entry, OWN)).count();
    for failure in 0.. {
        let seed = failure + commit as u64;
        let (succeeded, once) = force(&disk, &store, Some(failure), seed);
        let twice = force(&once, &store, None, seed).1;
        for disk in [twice].into_iter().chain(succeeded.then_some(once)) {
            let after = read(&disk);
            let committed = HardState::decode(after.hard_state).unwrap().commit as usize;
            let entries = &after.entries[..committed];
            if !entries.starts_with(&before[..needed]) {
                return Err("an entry is lost that may have been acknowledged".to_owned());
            }
            let cluster = replay(first, entries);
            if cluster.members().len() != 1 || cluster.voters().all(|voter| voter.id != OWN) {
                return Err(format!("the member is not the only voter: {cluster:?}"));
            }
        }
        if succeeded {
            break;
        }
    }
    Ok(())
}

fn check_all() -> Result<(), String> {
    let alphabet = alphabet();
    let letters = alphabet.len();
    for own in [Some(member(1, false)), Some(member(1, true)), None] {
        let members = [member(2, false), member(3, false)].into_iter().chain(own);
        let first = Cluster::from_members(model::ClusterId(7), members.collect());
        for word in 0..letters.pow(3) {
            let log = [0, 1, 2].map(|place| &alphabet[word / letters.pow(place) % letters]);
            for (commit, applied) in [(0, 0), (1, 0), (1, 1), (2, 1), (3, 0), (3, 3)] {
                check(&first, &log, commit, applied)
                    .map_err(|fault| format!("log {word}, commit {commit}, applied {applied}: {fault}"))?;
            }
        }
    }
    Ok(())
}

#[test]
fn the_member_becomes_the_only_voter_and_keeps_its_entries() {
    check_all().unwrap();
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, ForceBug, || check_all().is_err());
