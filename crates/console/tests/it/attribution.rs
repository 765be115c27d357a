//! Leased keys, and sizes with history.

use crate::budget::{Limited, Sessions, check};
use crate::support::{Fixture, bytes, range, text};
use console::{Query, Step};
use model::pb::quorate::attribution::v1::*;
use model::{KeyRange, LeaseId};
use std::time::Duration;

/// Runs a query in the shortest slices, for a user who may read one range.
fn run<R: prost::Message + 'static>(fixture: &Fixture, mut query: Query<R>, readable: &KeyRange) -> R {
    loop {
        if let Step::Done(response) = query
            .slice(fixture.view(), vec![readable.clone()], Duration::ZERO)
            .unwrap()
        {
            return response;
        }
    }
}

fn sizes(fixture: &Fixture, limit: i64, readable: &KeyRange) -> SizesResponse {
    let request = SizesRequest {
        limit,
        ..Default::default()
    };
    run(
        fixture,
        Query::sizes(request, Box::new(Limited(usize::MAX))).unwrap(),
        readable,
    )
}

/// Returns the name, keys, kB, old versions and their kB of each node.
fn rows(response: &SizesResponse) -> Vec<String> {
    let row = |node: &SizeNode| {
        let figures = [
            node.keys,
            node.bytes / 1000,
            node.history_versions,
            node.history_bytes / 1000,
        ];
        format!("{} {figures:?}", text(&node.name))
    };
    response.nodes.iter().chain(&response.total).map(row).collect()
}

/// Fault: the prefix with the largest current values is blamed, although overwritten or deleted keys fill the store.
#[test]
fn sizes_include_the_history_that_the_user_may_read() {
    let mut fixture = Fixture::new();
    let value = "v".repeat(30_000);
    fixture.put(["big/1", "big/2", "gone/1", "gone/2", "gone/3"].map(|key| (key, &*value)));
    let deleted = ["gone/1", "gone/2", "gone/3"].map(|key| fixture.delete(key));
    for _ in 0..21 {
        fixture.put([("hot/a/b", &*value)]);
    }
    let all = KeyRange::all();
    let [hot, gone, big] = [
        "hot/ [1, 30, 20, 600]",
        "gone/ [0, 0, 6, 90]",
        "big/ [2, 60, 0, 0]",
    ];
    assert_eq!(
        rows(&sizes(&fixture, 0, &all)),
        [hot, gone, big, " [3, 90, 26, 690]"]
    );
    assert_eq!(rows(&sizes(&fixture, 1, &all)), [hot, " [3, 90, 26, 690]"]);
    let restricted = sizes(&fixture, 0, &range("big/", "gone/2"));
    assert_eq!(rows(&restricted), [big, "gone/ [0, 0, 2, 30]", " [2, 60, 2, 30]"]);
    assert!(restricted.restricted);
    fixture.compact(deleted[2]);
    assert_eq!(rows(&sizes(&fixture, 0, &all)), [hot, big, " [3, 90, 20, 600]"]);
}

/// Fault: memory grows with the number of children, or the largest one is dropped to bound it.
#[test]
fn the_largest_child_is_found_in_bounded_memory() {
    let mut fixture = Fixture::new();
    let value = "v".repeat(50_000);
    for number in 0..300 {
        let key = format!("{number}{value}");
        fixture.put([(&*key, ""), ("hot", &*value)]);
        fixture.put([(&*key, "")]);
    }
    let (response, _) = check(&fixture, |host| Query::sizes(SizesRequest::default(), host));
    assert!(response.nodes[0].name == "hot" && response.nodes[0].estimated);
    assert_eq!(response.nodes[0].history_versions, 299);
    let query = Query::sizes(SizesRequest::default(), Box::new(Limited(12 << 20))).unwrap();
    assert_eq!(
        run(&fixture, query, &KeyRange::all())
            .total
            .unwrap()
            .history_versions,
        599
    );
}

/// Fault: a page skips or repeats a key, or reveals one that the user may not read.
#[test]
fn leased_keys_are_the_same_however_they_are_found() {
    // Mostly leased keys, few leased keys among many, and one large lease.
    for (instances, leases, plain) in [(50, 50, 3), (20, 5, 2000), (1100, 1, 3)] {
        let mut fixture = Fixture::new();
        let plain: Vec<String> = (0..plain).map(|number| format!("svc/{number:04}x")).collect();
        fixture.put(plain.iter().map(|key| (&**key, "")));
        let names: Vec<String> = (0..instances).map(|number| format!("svc/{number:04}")).collect();
        let all = names.iter().cloned().chain(["other".into(), "svc/secret".into()]);
        let sessions: Vec<_> = (1..=leases).cycle().map(LeaseId).zip(all).collect();
        for (lease, key) in &sessions {
            fixture.put_leased(key, &[b'v'; 1500], lease.0);
        }
        let mut request = LeasedKeysRequest {
            prefix: bytes("svc/"),
            limit: instances / 3,
            ..Default::default()
        };
        let mut found = Vec::new();
        while found.is_empty() || !request.cursor.is_empty() {
            let leases = Box::new(Sessions(sessions.clone()));
            let query = Query::leased_keys(request.clone(), leases, Box::new(Limited(usize::MAX)));
            let page = run(&fixture, query.unwrap(), &range("svc/", "svc/s"));
            assert!(page.count == instances && page.restricted);
            assert!((1..=request.limit).contains(&(page.keys.len() as i64)));
            for key in page.keys {
                assert_eq!((key.value.len(), key.value_bytes), (1024, 1500));
                found.push((LeaseId(key.lease.unwrap().id), text(&key.key)));
            }
            request.cursor = page.cursor;
        }
        assert_eq!(found, sessions[..names.len()]);
    }
}
