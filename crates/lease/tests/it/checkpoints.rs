//! A member with its rows, through crashes, rollbacks and terms of etcd, compared with what clients were promised.

use bytes::Bytes;
use lease::{Checkpoint, CheckpointBug, Lease, Lessor, Options, Renewal, rows};
use model::LeaseId;
use model::pb::etcdserverpb as pb;
use std::collections::BTreeMap;
use std::time::Duration;
use support::SplitMix64;

const SEEDS: u64 = 300;
const INTERVAL: Duration = Duration::from_secs(10);
const GRACE: Duration = Duration::from_secs(1);
const TTL: i64 = 600;

fn options() -> Options {
    Options {
        checkpoint_interval: Some(INTERVAL),
        ..Options::default()
    }
}

struct Member {
    lessor: Lessor,
    now: Duration,
    term: u64,
    applied: u64,
    leases: BTreeMap<Bytes, Bytes>,
    meta: BTreeMap<Bytes, Bytes>,
    /// A checkpoint that the leader has chosen, and does not know to be applied.
    proposed: Option<Checkpoint>,
    /// The time before which each lease must not end.
    promised: BTreeMap<LeaseId, Duration>,
}

impl Member {
    fn new() -> Member {
        let mut member = Member {
            lessor: Lessor::new(options()),
            now: Duration::ZERO,
            term: 0,
            applied: 0,
            leases: BTreeMap::new(),
            meta: BTreeMap::new(),
            proposed: None,
            promised: BTreeMap::new(),
        };
        member.lead();
        member
    }

    fn commit(&mut self) {
        self.applied += 1;
        for (key, value) in self.lessor.take_checkpoint_rows(self.applied) {
            match value {
                Some(value) => self.meta.insert(key, value),
                None => self.meta.remove(&key),
            };
        }
    }

    fn store(&mut self, lease: &Lease) {
        self.leases
            .insert(rows::lease_key(lease.id), rows::lease_value(lease));
    }

    fn promise(&mut self, id: LeaseId) {
        let ttl = self.lessor.lookup(id).unwrap().ttl;
        self.promised
            .insert(id, self.now + Duration::from_secs(ttl as u64));
    }

    fn grant(&mut self, id: LeaseId, ttl: i64) {
        if let Ok(lease) = self.lessor.grant(id, ttl) {
            self.lessor.note_grant(id, self.applied + 1);
            self.store(&lease);
            self.promise(id);
        }
        self.commit();
        self.lessor.next_wakeup(self.now);
    }

    fn revoke(&mut self, id: LeaseId) {
        let _ = self.lessor.revoke(id);
        self.leases.remove(&rows::lease_key(id));
        self.promised.remove(&id);
        self.commit();
    }

    fn apply(&mut self, request: &pb::LeaseCheckpointRequest) {
        for lease in self.lessor.apply_checkpoints(request, true) {
            self.store(&lease);
        }
        self.commit();
    }

    fn propose(&mut self) {
        if self.proposed.is_none() {
            self.proposed = self.lessor.next_checkpoint(self.applied, self.now, usize::MAX);
        }
    }

    /// Applies a copy of the proposal, whose result the leader does not learn.
    fn deliver(&mut self) {
        if let Some(request) = self.proposed.as_ref().map(Checkpoint::to_request) {
            self.apply(&request);
        }
    }

    fn confirm(&mut self) {
        self.deliver();
        if let Some(checkpoint) = self.proposed.take() {
            self.lessor.checkpoint_applied(&checkpoint);
        }
    }

    fn renew(&mut self, id: LeaseId) {
        for attempt in 0.. {
            match self.lessor.renew(id, self.now) {
                Renewal::Renewed {
                    clear_checkpoint: false,
                    ..
                } => return self.promise(id),
                Renewal::Renewed { .. } if attempt == 1 => self.confirm(),
                Renewal::Renewed { .. } => {
                    let checkpoints = vec![pb::LeaseCheckpoint {
                        id: id.0,
                        remaining_ttl: 0,
                    }];
                    self.apply(&pb::LeaseCheckpointRequest { checkpoints });
                }
                _ => break,
            }
        }
    }

    fn restart(&mut self) {
        self.proposed = None;
        self.lessor = Lessor::load(options(), self.leases.clone(), []).unwrap();
        self.lessor
            .load_checkpoints(&Vec::from_iter(self.meta.clone()), self.applied);
    }

    fn begin_term(&mut self) {
        self.term += 1;
        self.lessor.begin_term();
        self.commit();
    }

    fn lead(&mut self) {
        self.begin_term();
        self.lessor.promote_in(self.term, self.now, GRACE);
    }

    /// etcd starts, leads, and renews a lease without an entry.
    fn follow_etcd(&mut self, id: LeaseId) {
        self.lessor.suspect_etcd();
        self.commit();
        self.begin_term();
        if self.lessor.contains(id) {
            self.promise(id);
        }
    }

    /// This member runs 0.6, which stores the end of a checkpoint only in the row of the lease.
    fn roll_back(&mut self, id: LeaseId) {
        if let Some(lease) = self.lessor.checkpoint(id, 0) {
            self.store(&lease);
            self.promise(id);
        }
        self.applied += 1;
    }

    fn remaining(&self, id: LeaseId) -> Duration {
        self.lessor.time_to_live(id, self.now).unwrap().remaining.unwrap()
    }

    fn run_for(&mut self, intervals: u32) {
        for _ in 0..intervals {
            self.now += INTERVAL;
            self.propose();
            self.confirm();
        }
    }
}

fn check_promises(seed: u64) -> Result<(), String> {
    let (random, mut member) = (&mut SplitMix64(seed), Member::new());
    for step in 0..150 {
        let id = LeaseId(1 + random.below(2) as i64);
        match random.below(14) {
            0 | 1 => member.grant(id, TTL),
            2 => member.revoke(id),
            3 => member.renew(id),
            4..=6 => member.now += Duration::from_millis(random.below(30_000)),
            7 | 8 => member.propose(),
            9 => member.deliver(),
            10 | 11 => member.confirm(),
            _ => {
                member.restart();
                match random.below(5) {
                    0 => member.follow_etcd(id),
                    1 => member.roll_back(id),
                    2 => member.begin_term(),
                    _ => {}
                }
                member.restart();
                member.lead();
            }
        }
        member.lessor.check_invariants(member.now);
        let is_short = |(id, end): &(&LeaseId, &Duration)| member.now + member.remaining(**id) < **end;
        if let Some((id, end)) = member.promised.iter().find(is_short) {
            return Err(format!(
                "seed {seed}, step {step}: lease {id} ends before {end:?}"
            ));
        }
    }
    Ok(())
}

/// Returns whether a lease loses the time between crashes, also if it was renewed at first.
fn idle_lease_ages() -> bool {
    let (mut member, id) = (Member::new(), LeaseId(1));
    member.grant(id, TTL);
    member.run_for(2);
    member.renew(id);
    (1..=5).all(|crashes| {
        member.run_for(4);
        member.restart();
        // A leader that stops at once leaves a term without a checkpoint.
        member.begin_term();
        member.lead();
        member.remaining(id) == Duration::from_secs(TTL as u64) + GRACE - crashes * 4 * INTERVAL
    })
}

#[test]
fn no_lease_ends_before_its_promised_time() {
    support::seeds(0..SEEDS).try_for_each(check_promises).unwrap();
}

#[test]
fn crashes_do_not_restart_an_idle_lease() {
    assert!(idle_lease_ages());
}

/// Fault: the renewals of a large fleet go through the log.
#[test]
fn regular_renewals_cause_no_entries() {
    for (ttl, intervals, entries_at_first) in [(60, 5, 0), (TTL, 20, 21)] {
        let (mut member, id) = (Member::new(), LeaseId(1));
        member.grant(id, ttl);
        let before = member.applied;
        for _ in 0..10 {
            member.run_for(intervals);
            member.renew(id);
        }
        // Until its first renewal, a long lease looks like one that has none.
        assert_eq!(member.applied - before, entries_at_first, "TTL {ttl}");
        assert!(member.meta.is_empty());
    }
}

/// Fault: etcd, which never clears a remaining TTL, expires a lease that is being renewed.
#[test]
fn other_programs_see_only_the_full_ttl() {
    let mut member = Member::new();
    member.grant(LeaseId(1), TTL);
    member.now += 3 * INTERVAL;
    member.propose();
    let items = member.proposed.unwrap().to_request().checkpoints;
    let seen = items.iter().filter(|item| item.id != 0);
    assert_eq!(
        Vec::from_iter(seen.map(|item| (item.id, item.remaining_ttl))),
        [(1, TTL)]
    );
}

/// Fault: after a forced recovery, a lease ends although a lost entry had cleared its checkpoint.
#[test]
fn a_leader_that_forgets_checkpoints_gives_the_full_ttl() {
    let (mut member, id) = (Member::new(), LeaseId(1));
    member.grant(id, TTL);
    member.run_for(5);
    member.restart();
    member.lead();
    member.lessor.forget_checkpoints();
    member.commit();
    assert!(member.meta.is_empty());
    assert_eq!(member.remaining(id), Duration::from_secs(TTL as u64));
    member.lessor.check_invariants(member.now);
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, CheckpointBug, || !idle_lease_ages()
    || (0..SEEDS).any(|seed| check_promises(seed).is_err()));
