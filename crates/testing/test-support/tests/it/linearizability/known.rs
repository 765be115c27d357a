//! Hand-written histories.

use crate::linearizability::{is_good, lost, op};
use test_support::linearizability::Call::{CompareAndSwap, Delete, Get, Put};
use test_support::linearizability::Response::{Deleted, Done, Found, Previous, Swapped, Value};
use test_support::linearizability::{Verdict, check};

#[test]
fn sequential_operations_are_linearizable() {
    assert!(is_good(&[
        op(1, 0, 1, Get, Value(None)),
        op(1, 2, 3, Put(1), Done),
        op(2, 4, 5, Get, Value(Some(1))),
        op(2, 6, 7, CompareAndSwap(Some(1), 2), Swapped(true)),
        op(1, 8, 9, CompareAndSwap(Some(1), 3), Found(Some(2))),
        op(1, 10, 11, Put(4), Previous(Some(2))),
        op(1, 12, 13, Delete, Deleted(true)),
        op(1, 14, 15, Delete, Deleted(false)),
        op(1, 16, 17, CompareAndSwap(None, 5), Swapped(true)),
    ]));
}

#[test]
fn overlapping_operations_may_take_effect_in_either_order() {
    for seen in [None, Some(1)] {
        assert!(is_good(&[
            op(1, 0, 10, Put(1), Done),
            op(2, 1, 9, Get, Value(seen))
        ]));
    }
    // Two reads during a write: the second may return the new value although the first did not, but not vice versa.
    let two_reads = |first, second| {
        is_good(&[
            op(1, 0, 10, Put(1), Done),
            op(2, 1, 2, Get, Value(first)),
            op(3, 3, 4, Get, Value(second)),
        ])
    };
    assert!(two_reads(None, Some(1)));
    assert!(!two_reads(Some(1), None));
}

#[test]
fn stale_read_is_a_violation() {
    assert!(!is_good(&[
        op(1, 0, 1, Put(1), Done),
        op(1, 2, 3, Put(2), Done),
        op(2, 4, 5, Get, Value(Some(1))),
    ]));
}

#[test]
fn value_never_written_is_a_violation() {
    assert!(!is_good(&[
        op(1, 0, 1, Put(1), Done),
        op(2, 0, 9, Get, Value(Some(7)))
    ]));
}

#[test]
fn lost_update_is_a_violation() {
    assert!(!is_good(&[
        op(1, 0, 1, Put(1), Done),
        op(1, 2, 9, CompareAndSwap(Some(1), 2), Swapped(true)),
        op(2, 2, 9, CompareAndSwap(Some(1), 3), Swapped(true)),
    ]));
}

#[test]
fn lost_write_is_a_violation() {
    assert!(!is_good(&[
        op(1, 0, 1, Put(1), Done),
        op(2, 2, 3, Get, Value(None))
    ]));
}

#[test]
fn write_with_unknown_outcome_may_take_effect_late_or_never() {
    let put = || lost(1, 0, Put(1));
    assert!(is_good(&[put(), op(2, 100, 101, Get, Value(None))]));
    assert!(is_good(&[put(), op(2, 100, 101, Get, Value(Some(1)))]));
    assert!(is_good(&[
        put(),
        op(2, 100, 101, Get, Value(None)),
        op(2, 102, 103, Get, Value(Some(1)))
    ]));
    // The write takes effect at most once, and not before its call.
    assert!(!is_good(&[
        put(),
        op(2, 100, 101, Get, Value(Some(1))),
        op(2, 102, 103, Put(2), Done),
        op(2, 104, 105, Get, Value(Some(1))),
    ]));
    assert!(!is_good(&[op(2, 0, 1, Get, Value(Some(1))), lost(1, 2, Put(1))]));
}

#[test]
fn keys_are_checked_separately() {
    let mut wrong = op(1, 4, 5, Get, Value(Some(9)));
    wrong.key = "other".to_owned();
    let history = [op(1, 0, 1, Put(9), Done), wrong];
    let Verdict::Violation { key, history, .. } = check(&history, crate::linearizability::STEPS) else {
        panic!("expected a violation: the other key was never written");
    };
    assert_eq!((key.as_str(), history.len()), ("other", 1));
}

#[test]
fn search_stops_at_its_step_limit() {
    let history: Vec<_> = (0..40).map(|n| op(n, 0, 100, Put(n), Done)).collect();
    assert!(matches!(check(&history, 10), Verdict::Unknown { .. }));
}
