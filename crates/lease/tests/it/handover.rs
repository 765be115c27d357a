//! A model of three members with changing leaders, late messages and restarts. No lease may end before its promised time.

use lease::{Handover, HandoverBug, Lessor, Options, Renewal, rows};
use model::LeaseId;
use std::collections::HashMap;
use std::time::Duration;
use support::SplitMix64;

const GRACE: Duration = Duration::from_secs(1);
const LEASES: u64 = 3;

#[derive(Clone, Copy)]
enum Entry {
    Grant(LeaseId, i64),
    Revoke(LeaseId),
}

struct Member {
    lessor: Lessor,
    applied: usize,
    /// Last term in which it has led.
    term: u64,
    /// It may renew leases until then, although it was replaced.
    deposed_until: Duration,
}

impl Member {
    fn catch_up(&mut self, log: &[Entry]) {
        for entry in &log[self.applied..] {
            match *entry {
                Entry::Grant(id, ttl) => drop(self.lessor.grant(id, ttl).unwrap()),
                Entry::Revoke(id) => drop(self.lessor.revoke(id).unwrap()),
            }
        }
        self.applied = log.len();
    }

    fn restart(&mut self, now: Duration) {
        let saved = self.lessor.hand_over(self.term, now);
        let stored = self.lessor.leases(now).into_iter().map(|id| {
            let lease = self.lessor.lookup(id).unwrap();
            (rows::lease_key(id), rows::lease_value(&lease))
        });
        self.lessor = Lessor::load(Options::default(), stored, []).unwrap();
        self.lessor.resume(saved.unwrap_or_default());
    }
}

fn run(seed: u64) -> Result<(), String> {
    let mut rng = SplitMix64(seed);
    let mut below = |end: u64| rng.below(end);
    let mut members = [(); 3].map(|()| Member {
        lessor: Lessor::new(Options::default()),
        applied: 0,
        term: 0,
        deposed_until: Duration::ZERO,
    });
    let (mut log, mut in_flight) = (Vec::new(), Vec::<Handover>::new());
    // Of each existing lease: the position of its grant in the log, and the latest time promised to a client.
    let mut promised: HashMap<LeaseId, (usize, Duration)> = HashMap::new();
    let (mut now, mut term, mut leader) = (Duration::ZERO, 0, 0);
    for step in 0..300 {
        let (id, at) = (LeaseId(below(LEASES) as i64 + 1), below(3) as usize);
        match below(12) {
            0 | 1 => {
                if promised.remove(&id).is_some() {
                    log.push(Entry::Revoke(id));
                }
                let ttl = below(8) + 2;
                promised.insert(id, (log.len(), now + Duration::from_secs(ttl)));
                log.push(Entry::Grant(id, ttl as i64));
            }
            2 => {
                members[leader].deposed_until = now + GRACE / 2;
                (term, leader) = (term + 1, at);
                members[at].catch_up(&log);
                members[at].lessor.promote_in(term, now, GRACE);
                members[at].term = term;
            }
            3 => members[at].restart(now),
            4 if at != leader && members[at].term + 1 == term => {
                members[at].catch_up(&log);
                in_flight.extend(members[at].lessor.hand_over(term - 1, now));
            }
            5 if !in_flight.is_empty() => {
                let handover = &in_flight[below(in_flight.len() as u64) as usize];
                members[leader].lessor.inherit(handover, now);
            }
            6..9 if at == leader || now < members[at].deposed_until => {
                let member = &mut members[at];
                if at == leader {
                    member.catch_up(&log);
                }
                if let Renewal::Renewed { ttl, .. } = member.lessor.renew(id, now)
                    && let Some((granted, until)) = promised.get_mut(&id)
                    && *granted < member.applied
                {
                    *until = (*until).max(now + Duration::from_secs(ttl as u64));
                }
            }
            _ => now += Duration::from_millis(below(400)),
        }
        if !members[leader].lessor.is_primary() {
            continue;
        }
        // A replaced leader has no quorum, so it applies no later grant while it renews.
        members[leader].catch_up(&log);
        let lessor = &mut members[leader].lessor;
        lessor.next_wakeup(now);
        lessor.check_invariants(now);
        for (id, (_, until)) in &promised {
            let remaining = lessor.time_to_live(*id, now).unwrap().remaining.unwrap();
            if now + remaining < *until {
                return Err(format!(
                    "seed {seed}, step {step}: lease {id} ends {:?} early",
                    *until - now - remaining
                ));
            }
        }
    }
    Ok(())
}

#[test]
fn no_lease_ends_early() {
    assert_eq!((0..1000).try_for_each(run), Ok(()));
}

support::seeded_bugs::test_detection!(the_model_finds_seeded_bugs, HandoverBug, || (0..1000)
    .try_for_each(run)
    .is_err());

#[test]
fn a_lease_keeps_its_remaining_time_through_restarts() {
    let mut member = Member {
        lessor: Lessor::new(Options::default()),
        applied: 0,
        term: 0,
        deposed_until: Duration::ZERO,
    };
    member.lessor.grant(LeaseId(1), 10).unwrap();
    let mut remaining = Vec::new();
    for term in 1..=5 {
        member.term = term;
        member.lessor.promote_in(term, Duration::ZERO, GRACE);
        let found = member.lessor.time_to_live(LeaseId(1), Duration::ZERO);
        remaining.push(found.unwrap().remaining.unwrap().as_secs());
        member.restart(Duration::from_secs(3));
    }
    assert_eq!(remaining, [11, 8, 5, 2, 1]);
}
