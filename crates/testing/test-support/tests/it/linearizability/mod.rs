//! Tests of the checker on histories with known results.

mod known;
mod random;

use test_support::linearizability::{Call, Operation, Response, Verdict, check};

pub(crate) const STEPS: u64 = 1_000_000;

/// Returns an operation with a response.
pub(crate) fn op(client: u64, began: u64, ended: u64, call: Call, response: Response) -> Operation {
    Operation {
        client,
        key: "k".to_owned(),
        call,
        began,
        ended: Some((ended, response)),
    }
}

/// Returns an operation with an unknown outcome.
pub(crate) fn lost(client: u64, began: u64, call: Call) -> Operation {
    Operation {
        client,
        key: "k".to_owned(),
        call,
        began,
        ended: None,
    }
}

pub(crate) fn is_good(history: &[Operation]) -> bool {
    match check(history, STEPS) {
        Verdict::Linearizable => true,
        Verdict::Violation { .. } => false,
        Verdict::Unknown { .. } => panic!("step limit reached"),
    }
}
