//! Random histories of a small store, of which the ledger sees only what a member would.

use model::pb::etcdserverpb::{LeaseGrantRequest, LeaseRevokeRequest};
use model::pb::mvccpb::KeyValue;
use model::{Command, EventKind, LeaseId, Request, Revision};
use mvcc::{KeyChange, RevisionChanges};
use node::attribution::pb::leased_key_event::Kind;
use node::attribution::{LeaseClient, Ledger, LedgerBug, Limits, merge_lease, pb};
use prost::Message;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use support::SplitMix64;

const USERS: [&str; 6] = ["", "ada", "ada", "bob", "eve", "tim"];
const LOCKS: [&str; 2] = ["lock/a", "lock/b"];
const LEASES: [i64; 5] = [9, 10, 11, 26, 27];
const TIGHT: Limits = Limits {
    users: 3,
    runs: 8,
    owner_bytes: 600,
    claim_bytes: 400,
    events: 5,
};

/// How the member learns of a command.
#[derive(Clone, Copy, PartialEq)]
enum Delivery {
    Log,
    LargeRevision,
    Snapshot,
}

/// The whole truth.
#[derive(Default)]
struct World {
    keys: BTreeMap<String, KeyValue>,
    /// The user and address of each lease's last request.
    leases: BTreeMap<i64, (&'static str, String)>,
    /// For each revision from 1 on; `None` for the end of a lease.
    authors: Vec<Option<&'static str>>,
    /// The holder of each lock, and the revision at which it was first seen in front.
    holders: BTreeMap<&'static str, (KeyValue, i64)>,
    events: Vec<(i64, Kind, Vec<u8>)>,
}

fn command(user: &str, request: Request) -> Command {
    Command {
        id: 0,
        username: user.into(),
        auth_revision: 0,
        request,
    }
}

impl World {
    /// Puts a key with a lease, or deletes it. `departure` is the reason if it loses its lease.
    fn write(&mut self, key: &str, lease: Option<i64>, departure: Kind) -> KeyChange {
        let revision = self.authors.len() as i64 + 1;
        let old = self.keys.remove(key);
        let mut new = KeyValue {
            key: key.to_owned().into(),
            mod_revision: revision,
            ..Default::default()
        };
        if let Some(lease) = lease {
            new.lease = lease;
            new.create_revision = old.as_ref().map_or(revision, |old| old.create_revision);
            self.keys.insert(key.into(), new.clone());
        }
        if key.starts_with("service/") && new.lease != old.as_ref().map_or(0, |old| old.lease) {
            let kind = if new.lease == 0 { departure } else { Kind::Arrived };
            self.events.push((revision, kind, key.into()));
        }
        KeyChange {
            kind: lease.map_or(EventKind::Delete, |_| EventKind::Put),
            sub: 0,
            event: Default::default(),
            kv: new.encode_to_vec().into(),
            prev_kv: old.unwrap_or_default().encode_to_vec().into(),
            key: new.key,
        }
    }

    fn step(&mut self, random: &mut SplitMix64, ledger: &mut Ledger, delivery: Delivery) {
        let (user, id) = (random.pick(&USERS), random.pick(&LEASES));
        let service = format!("service/{}", random.below(3));
        let claim = format!("{}/{id:x}", random.pick(&LOCKS));
        let key = random.pick(&[&service, &claim, &claim]);
        let (mut request, mut author) = (Request::Txn(Default::default()), Some(user));
        let changes = match random.below(10) {
            _ if !self.leases.contains_key(&id) => {
                self.leases.insert(id, (user, String::new()));
                request = Request::LeaseGrant(LeaseGrantRequest { id, ttl: 5 });
                Vec::new()
            }
            0 => {
                self.leases.remove(&id);
                (request, author) = (Request::LeaseRevoke(LeaseRevokeRequest { id }), None);
                let keys = self.keys.clone().into_iter().filter(|(_, kv)| kv.lease == id);
                keys.map(|(key, _)| self.write(&key, None, Kind::LeaseEnded))
                    .collect()
            }
            1 | 2 => {
                let address = format!("10.0.0.{}", random.below(200));
                let client = LeaseClient::new(user, "", &address, "");
                ledger.served(LeaseId(id), client, true, Duration::ZERO, || true);
                self.leases.insert(id, (user, address));
                return;
            }
            3 => vec![self.write(&service, Some(0), Kind::Detached)],
            4 | 5 if self.keys.contains_key(key) => vec![self.write(key, None, Kind::Deleted)],
            _ => vec![self.write(key, Some(id), Kind::Detached)],
        };
        let revision = (!changes.is_empty()).then(|| self.end_revision(author));
        if delivery == Delivery::Snapshot {
            return ledger.snapshot_installed();
        }
        ledger.applied(&command(user, request), revision);
        if delivery == Delivery::LargeRevision {
            ledger.committed(&[]);
            ledger.missed_revision(|range| changes.iter().any(|change| range.contains(&change.key)));
        } else if let Some(revision) = revision {
            ledger.committed(&[Arc::new(RevisionChanges { revision, changes })]);
        }
    }

    fn end_revision(&mut self, author: Option<&'static str>) -> Revision {
        self.authors.push(author);
        let revision = self.authors.len() as i64;
        for lock in LOCKS {
            let queue = self
                .keys
                .values()
                .filter(|kv| kv.key.starts_with(lock.as_bytes()));
            let before = self.holders.remove(lock);
            if let Some(first) = queue.min_by_key(|kv| kv.create_revision) {
                let same = before.filter(|(kv, _)| kv.create_revision == first.create_revision);
                self.holders
                    .insert(lock, same.unwrap_or((first.clone(), revision)));
            }
        }
        Revision(revision)
    }

    /// Checks that all answers are true. Only a ledger that `may_forget` can answer "unknown".
    fn check(&self, ledger: &Ledger, may_forget: bool) {
        for (revision, truth) in (1..).zip(&self.authors) {
            let author = ledger.author(revision);
            match author.kind() {
                pb::author::Kind::Unknown => assert!(may_forget),
                pb::author::Kind::Write => assert_eq!(Some(author.user.as_str()), *truth),
                pb::author::Kind::LeaseEnded => assert_eq!(None, *truth),
            }
        }
        for id in LEASES {
            let truth = self.leases.get(&id).cloned();
            match ledger.owner(LeaseId(id), 1, Duration::ZERO) {
                Some(owner) => assert_eq!(Some((owner.user.as_str(), owner.address)), truth),
                None => assert!(may_forget || truth.unwrap_or_default() == ("", String::new())),
            }
        }
        for (kv, truth) in self.holders.values() {
            let since = ledger.held_since(&kv.key, kv.create_revision, kv.lease);
            assert!(
                since == Some(*truth) || (may_forget && since.is_none()),
                "{since:?} instead of {truth}"
            );
        }
        let events = ledger.events(usize::MAX, |_| true);
        assert!(may_forget || events.len() == self.events.len());
        let mut older = self.events.iter().rev();
        for event in events {
            let event = (event.revision, event.kind(), event.key.to_vec());
            assert!(older.any(|truth| *truth == event), "{event:?}");
        }
    }
}

fn run(seeds: std::ops::Range<u64>) {
    for seed in seeds {
        println!("seed {seed}");
        let mut random = SplitMix64(seed);
        let (is_tight, has_gaps) = (seed & 1 != 0, seed & 2 != 0);
        let mut ledger = Ledger::new(if is_tight { TIGHT } else { Limits::for_memory(0) });
        let mut world = World::default();
        for _ in 0..150 {
            let delivery = match random.below(16) {
                0 if has_gaps => Delivery::Snapshot,
                1 if has_gaps => Delivery::LargeRevision,
                _ => Delivery::Log,
            };
            world.step(&mut random, &mut ledger, delivery);
            world.check(&ledger, is_tight || has_gaps);
            assert!(!is_tight || ledger.events(usize::MAX, |_| true).len() <= TIGHT.events);
        }
        // A restart, after which the end of the log is replayed before the saved authors are read.
        let mut restarted = Ledger::new(if is_tight { TIGHT } else { Limits::for_memory(0) });
        for (revision, author) in (1..).zip(&world.authors).skip(random.below(100) as usize) {
            let request = author.map_or(Request::LeaseRevoke(Default::default()), |_| {
                Request::Txn(Default::default())
            });
            restarted.applied(
                &command(author.unwrap_or("root"), request),
                Some(Revision(revision)),
            );
        }
        ledger
            .save_authors()
            .into_iter()
            .for_each(|author| restarted.restore_author(author));
        World {
            authors: world.authors,
            ..World::default()
        }
        .check(&restarted, is_tight || has_gaps);
    }
}

#[test]
fn answers_are_true_or_unknown() {
    run(support::seeds(0..200));
}

support::seeded_bugs::test_detection!(the_model_finds_seeded_bugs, LedgerBug, || {
    std::panic::catch_unwind(|| run(0..200)).is_err()
        || std::panic::catch_unwind(|| crate::attribution::origins::run(0..50)).is_err()
});

#[test]
fn busy_users_do_not_push_out_a_rare_one() {
    let mut ledger = Ledger::new(TIGHT);
    let [rare, even, odd] =
        ["rare", "even", "odd"].map(|user| command(user, Request::Put(Default::default())));
    ledger.applied(&rare, Some(Revision(1)));
    for revision in 2..=1000 {
        ledger.applied([&even, &odd][revision as usize % 2], Some(Revision(revision)));
    }
    assert_eq!(
        [1, 2, 1000].map(|revision| ledger.author(revision).user),
        ["rare", "", "even"]
    );
}

#[test]
fn a_small_member_knows_a_fleet_but_not_a_million_clients() {
    let mut ledger = Ledger::new(Limits::for_memory(256 << 20));
    let client = LeaseClient::new(
        "payments",
        "payments.example.com",
        "10.200.200.200",
        &"€".repeat(1000),
    );
    for id in 1..=1_000_000 {
        ledger.served(LeaseId(id), Arc::clone(&client), true, Duration::ZERO, || true);
    }
    let owner = |id| ledger.owner(LeaseId(id), 1, Duration::ZERO);
    assert_eq!(owner(10_000).unwrap().library, "€".repeat(42) + "…");
    assert_eq!(owner(20_000), None);
    for revision in 1..=20_000 {
        ledger.applied(
            &command(&revision.to_string(), Request::Put(Default::default())),
            Some(Revision(revision)),
        );
    }
    assert_eq!(
        [10_000, 19_000].map(|revision| ledger.author(revision).user),
        ["", "19000"]
    );
}

#[test]
fn the_latest_request_wins_whichever_member_reports_it() {
    let report = |(renewed, age_ms)| pb::LeaseInfo {
        owner: Some(pb::Owner {
            renewed,
            age_ms,
            ..Default::default()
        }),
        ..Default::default()
    };
    let in_order = [(false, -1), (false, 900), (true, 500), (true, 20)].map(report);
    for pair in in_order.windows(2) {
        for (own, other) in [(0, 1), (1, 0)] {
            let mut known = pair[own].clone();
            merge_lease(&mut known, pair[other].clone());
            assert_eq!(known, pair[1]);
        }
    }
}

#[test]
fn a_user_with_many_leases_hides_neither_the_owners_nor_the_events_of_others() {
    let (mut ledger, mut world) = (Ledger::new(Limits::for_memory(0)), World::default());
    for id in 1..=20_000 {
        let user = if id == 15_000 { "billing" } else { "busy" };
        ledger.applied(
            &command(user, Request::LeaseGrant(LeaseGrantRequest { id, ttl: 5 })),
            None,
        );
        // The busy user even varies its prefixes.
        let changes = vec![world.write(&format!("{user}/{id}/key"), Some(id), Kind::Detached)];
        let revision = Revision(id);
        ledger.committed(&[Arc::new(RevisionChanges { revision, changes })]);
    }
    assert_eq!(
        ledger.owner(LeaseId(15_000), 1, Duration::ZERO).unwrap().user,
        "billing"
    );
    assert_eq!(ledger.events(10, |key| key.starts_with(b"billing/")).len(), 1);
}
