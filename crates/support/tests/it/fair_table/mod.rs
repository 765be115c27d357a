//! A model of floods. It knows who has sent each entry, and checks only what the other clients are promised.

use std::net::IpAddr;
use support::SplitMix64;
use support::fair_table::{FairQueue, FairnessBug, Sender, crowding};

const CAPACITY: usize = 16;
const FLOODER: u64 = u64::MAX;

/// Lets many small parties come and go, and then one party flood the queue.
fn check_queue(random: &mut SplitMix64) -> Result<(), String> {
    let mut queue = FairQueue::new(CAPACITY);
    let mut sent = Vec::new();
    for party in 0..random.below(20) {
        for _ in 0..=random.below(3) {
            queue.push(party, sent.len());
            sent.push((party, sent.len()));
        }
    }
    let entries = |queue: &FairQueue<u64, usize>| Vec::from_iter(queue.iter().map(|(a, b)| (*a, *b)));
    let latest = |count: usize| &sent[sent.len().saturating_sub(count)..];
    if entries(&queue) != latest(CAPACITY) {
        return Err("without a flood, the latest entries are not kept".into());
    }
    let last = sent.len() + 100 + random.below(100) as usize;
    (sent.len()..=last).for_each(|entry| queue.push(FLOODER, entry));
    let kept = entries(&queue);
    if kept.len() != CAPACITY || !latest(CAPACITY * 3 / 4).iter().all(|entry| kept.contains(entry)) {
        return Err(format!("a flood has left {kept:?}"));
    }
    if queue.of(&FLOODER).next_back() != Some(&last) || queue.of(&FLOODER).any(|entry| *entry < sent.len()) {
        return Err("the latest entries of the flood are not found".into());
    }
    Ok(())
}

struct Attempt {
    user: Option<String>,
    address: IpAddr,
    is_flood: bool,
}

/// Returns one attempt of a flood, which varies everything except for one thing.
fn flood(kind: u64, number: u64, random: &mut SplitMix64) -> Attempt {
    let [a, b] = [(); 2].map(|()| random.below(250));
    let (own_name, anywhere) = (
        Some(format!("user-{number}")),
        format!("{}.{a}.{b}.1", 20 + number % 200),
    );
    let (user, address) = match kind {
        0 => (own_name, "192.0.2.1".to_owned()),
        1 => (own_name, format!("2001:db8:f:1::{number:x}")),
        2 => (own_name, format!("2001:db8:f:{number:x}::1")),
        3 => (own_name, format!("::ffff:192.0.{a}.{b}")),
        4 => (Some("root".to_owned()), anywhere),
        5 => (None, anywhere),
        // Through the proxy of the other clients.
        6 => (Some("root".to_owned()), "10.0.0.1".to_owned()),
        _ => (None, "10.0.0.1".to_owned()),
    };
    Attempt {
        user,
        address: address.parse().unwrap(),
        is_flood: true,
    }
}

/// A few clients behind one proxy arrive before and during a flood.
fn check_crowding(random: &mut SplitMix64) -> Result<(), String> {
    let kind = random.below(8);
    let arrivals = [(); 3].map(|()| random.below(100));
    let mut table = Vec::new();
    for number in 0..150 {
        table.push(if arrivals.contains(&number) {
            Attempt {
                user: Some(format!("service-{number}")),
                address: "10.0.0.1".parse().unwrap(),
                is_flood: false,
            }
        } else {
            flood(kind, number, random)
        });
        if table.len() <= CAPACITY {
            continue;
        }
        let crowding = crowding(table.iter().map(|attempt| Sender {
            user: attempt.user.as_deref(),
            address: Some(attempt.address),
        }));
        let most = crowding.iter().max();
        let dropped = table.remove(crowding.iter().position(|own| Some(own) == most).unwrap());
        if !dropped.is_flood {
            return Err(format!("flood {kind} has pushed out {:?}", dropped.user));
        }
    }
    Ok(())
}

fn check(seeds: std::ops::Range<u64>) -> Result<(), String> {
    for seed in seeds {
        let random = &mut SplitMix64(seed);
        let result = check_queue(random).and_then(|()| check_crowding(random));
        result.map_err(|error| format!("seed {seed}: {error}"))?;
    }
    Ok(())
}

#[test]
fn a_flood_pushes_out_only_its_own_entries() {
    assert_eq!(check(support::seeds(0..200)), Ok(()));
}

support::seeded_bugs::test_detection!(the_model_finds_seeded_bugs, FairnessBug, || check(0..200)
    .is_err());
