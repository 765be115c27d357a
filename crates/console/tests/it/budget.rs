//! Memory and slices of all queries, with data that makes them expensive.

use crate::support::{Fixture, bytes};
use bytes::Bytes;
use console::pb::*;
use console::{Host, Leases, Matcher, Query, QueryError, Step};
use model::{LeaseId, Rejection};
use prost::Message;
use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::time::Duration;

/// Memory that a query can use before it is charged: the last change of a read of the history, with the version before it.
const UNCHARGED_MAX: isize = 2 * VALUE_BYTES as isize + (64 << 10);
const VALUE_BYTES: usize = 100_000;

thread_local! {
    static ALLOCATED: Cell<isize> = const { Cell::new(0) };
    static CHARGED: Cell<isize> = const { Cell::new(0) };
    /// The most that was allocated beyond the charge.
    static UNCHARGED: Cell<isize> = const { Cell::new(0) };
    /// Advances by a millisecond whenever it is read.
    static CLOCK: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

struct Counting;

#[global_allocator]
static ALLOCATOR: Counting = Counting;

fn count(bytes: isize) {
    ALLOCATED.set(ALLOCATED.get() + bytes);
    UNCHARGED.set(UNCHARGED.get().max(ALLOCATED.get() - CHARGED.get()));
}

// SAFETY: All calls go to the system's allocator, and the counters do not allocate.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        count(layout.size() as isize);
        // SAFETY: The caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-(layout.size() as isize));
        // SAFETY: The caller keeps the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }

    unsafe fn realloc(&self, pointer: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        count(size as isize - layout.size() as isize);
        // SAFETY: The caller keeps the same contract.
        unsafe { System.realloc(pointer, layout, size) }
    }
}

/// A host with a limit for memory.
pub(crate) struct Limited(pub(crate) usize);

impl Host for Limited {
    fn now(&self) -> Duration {
        CLOCK.replace(CLOCK.get() + Duration::from_millis(1))
    }

    fn charge(&self, bytes: usize) -> Result<(), Rejection> {
        if bytes > self.0 {
            return Err(Rejection::TooManyRequests);
        }
        CHARGED.set(bytes as isize);
        Ok(())
    }
}

/// Leases and their keys.
pub(crate) struct Sessions(pub(crate) Vec<(LeaseId, String)>);

impl Leases for Sessions {
    fn list(
        &self,
        reserve: &mut dyn FnMut(usize) -> Result<(), QueryError>,
    ) -> Result<Vec<LeaseId>, QueryError> {
        let leases = std::collections::BTreeSet::from_iter(self.0.iter().map(|session| session.0));
        reserve(leases.len())?;
        Ok(leases.into_iter().collect())
    }

    fn keys(
        &self,
        leases: &[LeaseId],
        visit: &mut dyn FnMut(LeaseId, &[u8]) -> bool,
    ) -> Result<(), QueryError> {
        for (lease, key) in self.0.iter().filter(|session| leases.contains(&session.0)) {
            visit(*lease, key.as_bytes());
        }
        Ok(())
    }
}

/// Runs a query in the shortest slices. Returns its responses as one, and the number of pauses.
fn run<R: Message + Default + 'static>(
    fixture: &Fixture,
    query: Result<Query<R>, QueryError>,
) -> Result<(R, usize), QueryError> {
    let (mut query, mut whole, mut pauses) = (query?, R::default(), 0);
    for counter in [&ALLOCATED, &CHARGED, &UNCHARGED] {
        counter.set(0);
    }
    loop {
        let step = query.slice(fixture.view(), vec![query.range().clone()], Duration::ZERO);
        let uncharged = UNCHARGED.get();
        assert!(
            uncharged <= UNCHARGED_MAX,
            "{uncharged} bytes were used without a charge"
        );
        let step = step?;
        let (Step::Response(response) | Step::Done(response)) = &step else {
            pauses += 1;
            continue;
        };
        // The client's copy does not count.
        let allocated = ALLOCATED.get();
        whole.merge(&response.encode_to_vec()[..]).unwrap();
        ALLOCATED.set(allocated);
        UNCHARGED.set(uncharged);
        if matches!(step, Step::Done(_)) {
            return Ok((whole, pauses));
        }
    }
}

/// Runs a query without a limit, and checks that it fails with little memory.
pub(crate) fn check<R: Message + Default + 'static>(
    fixture: &Fixture,
    query: impl Fn(Box<dyn Host>) -> Result<Query<R>, QueryError>,
) -> (R, usize) {
    let refused = run(fixture, query(Box::new(Limited(VALUE_BYTES / 2)))).err();
    assert_eq!(
        refused.as_ref().and_then(QueryError::rejection),
        Some(&Rejection::TooManyRequests)
    );
    run(fixture, query(Box::new(Limited(usize::MAX)))).unwrap()
}

fn field(number: u32, value: &[u8]) -> Vec<u8> {
    let mut field = Vec::new();
    prost::encoding::bytes::encode(number, &value.to_vec(), &mut field);
    field
}

/// Returns values whose readable form or tree is many times as large. All contain `z`.
fn expanding_values() -> Vec<Vec<u8>> {
    let repeated = |part: &[u8]| part.repeat(VALUE_BYTES / part.len());
    let nested =
        |open: &str, close: &str, depth| format!(r#"{}"\u007a"{}"#, open.repeat(depth), close.repeat(depth));
    let pod = |spec: &[u8]| {
        let kind = [field(1, b"v1"), field(2, b"Pod")].concat();
        let pod = [field(1, &field(1, b"z")), field(2, spec)].concat();
        [&b"k8s\0"[..], &field(1, &kind), &field(2, &pod)].concat()
    };
    let managed = nested("[", "]", 900);
    vec![
        nested("[", "]", VALUE_BYTES / 2).into(),
        nested(r#"{"":"#, "}", VALUE_BYTES / 5).into(),
        format!(
            r#"{{"apiVersion":"z","kind":"B","metadata":{{"managedFields":{managed},"a":"{}"}}}}"#,
            "a".repeat(90_000)
        )
        .into(),
        repeated(b"z\n"),
        repeated(b"\x08z"),
        repeated(b"\x0a\x02\x08z"),
        pod(&repeated(b"\x12\x00")),
        pod(&field(2, &field(1, &repeated(b"\x01")))),
    ]
}

/// Fault: a small request makes the member allocate memory that no client is charged for.
#[test]
fn decoding_and_searching_values_is_charged_before_it_allocates() {
    for value in expanding_values() {
        let mut fixture = Fixture::new();
        for version in 0..3 {
            fixture.put_leased(&format!("key{}", version / 2), &value, 0);
        }
        let request = ValueRequest {
            key: bytes("key0"),
            ..Default::default()
        };
        let (response, _) = check(&fixture, |host| Query::value(request.clone(), host));
        assert_eq!(response.decoded, Some(console::decode(&value, None)));
        for (key, prefix, changes) in [("key0", false, 2), ("key", true, 3)] {
            let request = HistoryRequest {
                key: bytes(key),
                prefix,
                decode: true,
                ..Default::default()
            };
            let (response, pauses) = check(&fixture, |host| Query::history(request.clone(), host));
            assert!(response.changes.len() == changes && pauses >= changes);
        }
        let request = DiffRequest {
            from_revision: 1,
            decode: true,
            ..Default::default()
        };
        assert_eq!(
            check(&fixture, |host| Query::diff(request.clone(), host))
                .0
                .changes
                .len(),
            2
        );
        let request = SearchRequest {
            with_values: true,
            ..Default::default()
        };
        let search = |host| Query::search(request.clone(), Matcher::new("z", false, true).unwrap(), host);
        assert_eq!(check(&fixture, search).0.matches.len(), 2);
    }
}

/// Fault: the limits of a query count keys, and one user writes long ones.
#[test]
fn long_keys_are_charged_and_fill_a_response() {
    let mut fixture = Fixture::new();
    let name = |number: i64| format!("{number:03}{}", "k".repeat(VALUE_BYTES));
    let sessions: Vec<_> = (1..=100)
        .map(|id| (LeaseId(id), format!("{}/{id:x}", name(id))))
        .collect();
    for (lease, key) in &sessions {
        fixture.put_leased(key, b"", lease.0);
    }
    let (mut cursor, mut names) = (Bytes::new(), 0);
    while names == 0 || !cursor.is_empty() {
        let request = LocksRequest {
            cursor,
            ..Default::default()
        };
        let (response, _) = check(&fixture, |host| {
            Query::locks(request.clone(), Box::new(Sessions(sessions.clone())), host)
        });
        assert!(response.locks.len() < 20);
        for lock in response.locks {
            names += 1;
            assert!(lock.name == name(names) && lock.count == 1);
        }
        cursor = response.cursor;
    }
    assert_eq!(names, 100);
    let (tree, _) = check(&fixture, |host| Query::tree(TreeRequest::default(), host));
    assert!(tree.keys == 100 && tree.nodes.len() < 20 && !tree.cursor.is_empty());
    let request = DiffRequest {
        from_revision: 1,
        ..Default::default()
    };
    assert_eq!(
        check(&fixture, |host| Query::diff(request.clone(), host))
            .0
            .changes
            .len(),
        100
    );
}

/// Fault: one long value or key keeps the thread from all other queries, or a pause loses a match.
#[test]
fn a_search_pauses_within_one_text() {
    let mut fixture = Fixture::new();
    let mut seed = 1u32;
    let mut letter = |_| {
        seed = seed.wrapping_mul(1664525).wrapping_add(1013904223);
        ['a', 'b'][(seed >> 31) as usize]
    };
    let text: String = (0..6000).map(&mut letter).collect();
    let text = format!("{text}a{}c", "b".repeat(300));
    fixture.put([(&*text, ""), ("key", &*format!("é{text}"))]);
    let groups = format!("{}[ab]*a[ab]{{300}}c", "()".repeat(400));
    for pattern in ["[ab]*a[ab]{300}c", r"a[ab]{300}c\b", &groups] {
        let search = |host| {
            Query::search(
                SearchRequest::default(),
                Matcher::new(pattern, true, true).unwrap(),
                host,
            )
        };
        let (response, pauses) = check(&fixture, search);
        assert!(response.matches[0].in_key.is_some() && response.matches[1].in_value.is_some());
        assert!(pauses > 40, "{pauses} pauses");
    }
}

/// Fault: a query over many keys never pauses, or counts a key twice after a pause.
#[test]
fn pauses_do_not_change_results() {
    let mut fixture = Fixture::new();
    let keys: Vec<String> = (0..3000)
        .map(|number| format!("{}/{number}", number % 15 / 2))
        .collect();
    fixture.put(keys.iter().map(|key| (&**key, "value")));
    let request = TreeRequest {
        with_bytes: true,
        ..Default::default()
    };
    let (tree, pauses) = run(&fixture, Query::tree(request, Box::new(Limited(usize::MAX)))).unwrap();
    let at_once = console::Tree {
        prefix: Bytes::new(),
        separator: bytes("/"),
        with_bytes: true,
    };
    let at_once = at_once.slice(&fixture.view(), &[model::KeyRange::all()], &Bytes::new(), 9);
    assert!(tree.nodes == at_once.unwrap().nodes && pauses > 20);
    let request = HistoryRequest {
        prefix: true,
        limit: 10_000,
        ..Default::default()
    };
    let (history, pauses) = check(&fixture, |host| Query::history(request.clone(), host));
    assert!(history.changes.len() == 3000 && history.cursor.is_empty() && pauses > 20);
}
