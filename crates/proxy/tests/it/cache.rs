//! The cache for serializable reads.

use bytes::Bytes;
use model::KeyRange;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use proptest::prelude::*;
use proxy::RangeCache;
use proxy::range_cache::{CacheKey, MAX_AGE};
use std::time::Duration;
use support::SplitMix64;

fn request(key: &'static str, end: &'static str) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        range_end: end.into(),
        serializable: true,
        ..RangeRequest::default()
    }
}

fn response(count: i64) -> RangeResponse {
    RangeResponse {
        count,
        ..RangeResponse::default()
    }
}

fn key(request: &RangeRequest) -> CacheKey {
    CacheKey::new(Bytes::new(), request)
}

proptest! {
    /// Fault: after a write through the proxy, a client reads the old value from the cache.
    #[test]
    fn reads_are_never_older_than_a_finished_write(steps in prop::collection::vec(any::<(u8, u8)>(), 1..200)) {
        let requests = [request("a", ""), request("b", ""), request("a", "c"), request("b", "\0"), request("c", "")];
        let keys = ["a", "b", "c"];
        let mut cache = RangeCache::default();
        let mut writes = [0i64; 3];
        // Number of writes to the keys of a request: the response to a read.
        let read = |request: &RangeRequest, writes: &[i64; 3]| -> i64 {
            let range = KeyRange::new(request.key.clone(), request.range_end.clone());
            let read = keys.iter().zip(writes).filter(|(key, _)| range.contains(key.as_bytes()));
            read.map(|(_, count)| *count).sum()
        };
        let mut in_flight = Vec::new();
        for (kind, choice) in steps {
            let request = &requests[usize::from(choice) % requests.len()];
            match kind % 4 {
                0 => {
                    let written = usize::from(choice) % 3;
                    writes[written] += 1;
                    cache.invalidate(KeyRange::Single(keys[written].into()));
                }
                1 => in_flight.push((request, cache.begin_read(Duration::ZERO, 0), read(request, &writes))),
                2 if !in_flight.is_empty() => {
                    let (request, start, count) = in_flight.remove(usize::from(choice) % in_flight.len());
                    cache.insert(key(request), request, &response(count), start);
                }
                _ => {
                    if let Some(cached) = cache.get(&key(request), Duration::ZERO) {
                        prop_assert_eq!(cached.count, read(request, &writes));
                    }
                }
            }
        }
    }
}

/// Compares the cache with a list of all reads, for keys that are prefixes of each other.
fn write_random_ranges() {
    const KEYS: [&str; 11] = ["a", "a/", "a/a", "a/ab", "a/b", "a0", "aa", "ab", "b", "b/a", "c"];
    let random = &mut SplitMix64(1);
    let mut pick = || {
        let end = random.pick(&KEYS);
        request(random.pick(&KEYS), random.pick(&["", "", "\0", end, end]))
    };
    let range = |request: &RangeRequest| KeyRange::new(request.key.clone(), request.range_end.clone());
    for _ in 0..500 {
        let (mut cache, reads) = (RangeCache::default(), [(); 12].map(|()| pick()));
        for read in &reads {
            cache.insert(key(read), read, &response(0), cache.begin_read(Duration::ZERO, 0));
        }
        let written = range(&pick());
        cache.invalidate(written.clone());
        for read in reads
            .iter()
            .filter(|read| !range(read).is_empty() && !written.is_empty())
        {
            let is_changed =
                |key: &&str| range(read).contains(key.as_bytes()) && written.contains(key.as_bytes());
            let is_kept = cache.get(&key(read), Duration::ZERO).is_some();
            assert_ne!(is_kept, KEYS.iter().any(is_changed), "{read:?} {written:?}");
        }
    }
}

#[test]
fn a_write_removes_exactly_the_responses_that_it_may_change() {
    write_random_ranges();
}

support::seeded_bugs::test_detection!(
    random_ranges_find_each_seeded_bug,
    proxy::range_cache::CacheBug,
    || { std::panic::catch_unwind(write_random_ranges).is_err() }
);

/// Fault: a write through another proxy, or a revoked permission, never reaches the clients.
#[test]
fn responses_expire() {
    let mut cache = RangeCache::default();
    let request = request("a", "");
    let start = cache.begin_read(Duration::ZERO, 0);
    cache.insert(key(&request), &request, &response(1), start);
    assert!(
        cache
            .get(&key(&request), MAX_AGE - Duration::from_millis(1))
            .is_some()
    );
    assert!(cache.get(&key(&request), MAX_AGE).is_none());
    assert!(cache.is_empty());
}

/// Fault: a member that lags behind fills the cache with values from before a finished write.
#[test]
fn responses_of_a_lagging_member_are_not_reused() {
    let mut cache = RangeCache::default();
    let request = request("a", "");
    for (revision, is_inserted) in [(6, false), (7, true)] {
        let start = cache.begin_read(Duration::ZERO, 7);
        let response = RangeResponse {
            header: Some(ResponseHeader {
                revision,
                ..ResponseHeader::default()
            }),
            ..RangeResponse::default()
        };
        cache.insert(key(&request), &request, &response, start);
        let cached = cache.get(&key(&request), Duration::ZERO);
        assert_eq!(cached, is_inserted.then_some(response));
    }
}

/// Fault: a client reads keys from the cache that only another user may read.
#[test]
fn responses_belong_to_one_token() {
    let mut cache = RangeCache::default();
    let request = request("a", "");
    let start = cache.begin_read(Duration::ZERO, 0);
    cache.insert(
        CacheKey::new("ada".into(), &request),
        &request,
        &response(1),
        start,
    );
    assert!(
        cache
            .get(&CacheKey::new("bob".into(), &request), Duration::ZERO)
            .is_none()
    );
}

/// Fault: many different reads fill the memory.
#[test]
fn the_least_recently_used_response_is_evicted() {
    let mut cache = RangeCache::default();
    let request = |limit| RangeRequest {
        limit,
        ..request("a", "")
    };
    for limit in 0..5000 {
        let start = cache.begin_read(Duration::ZERO, 0);
        cache.insert(key(&request(limit)), &request(limit), &response(limit), start);
        assert!(cache.get(&key(&request(0)), Duration::ZERO).is_some());
    }
    assert_eq!(cache.len(), 2048);
    assert!(cache.get(&key(&request(1)), Duration::ZERO).is_none());
}
