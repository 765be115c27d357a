//! Search for a linearization.

use crate::linearizability::operation::Operation;
use std::collections::{BTreeMap, HashSet};

/// Result of a check.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// A linearization exists.
    Linearizable,
    /// No linearization exists.
    Violation {
        /// Key concerned.
        key: String,
        /// Operations on the key, ordered by their calls.
        history: Vec<Operation>,
        /// Length of the longest partial linearization.
        linearized: usize,
    },
    /// The search reached its step limit.
    Unknown {
        /// Key concerned.
        key: String,
    },
}

/// Checks a history of any number of keys. `steps` limits the search for each key.
pub fn check(history: &[Operation], steps: u64) -> Verdict {
    let mut keys: BTreeMap<&str, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        keys.entry(&operation.key).or_default().push(operation);
    }
    let mut unknown = None;
    for (key, operations) in keys {
        let operations: Vec<Operation> = operations.into_iter().cloned().collect();
        match check_key(operations, steps) {
            Verdict::Linearizable => {}
            Verdict::Unknown { .. } => unknown = Some(key.to_owned()),
            violation => return violation,
        }
    }
    match unknown {
        Some(key) => Verdict::Unknown { key },
        None => Verdict::Linearizable,
    }
}

/// Calls and responses ordered by time, as a linked list from which operations are removed and to which they are
/// restored.
struct Events {
    /// Event `2 * n` is the call of operation `n`, and `2 * n + 1` its response. The last element is the list head.
    next: Vec<usize>,
    previous: Vec<usize>,
    end: usize,
}

impl Events {
    fn new(operations: &[Operation]) -> Events {
        let mut order: Vec<(u64, bool, usize)> = Vec::new();
        for (number, operation) in operations.iter().enumerate() {
            order.push((operation.began, false, 2 * number));
            // An operation with an unknown outcome has no deadline.
            if let Some((ended, _)) = operation.ended {
                order.push((ended, true, 2 * number + 1));
            }
        }
        // At equal times, calls come before responses. The operations then overlap, which is the weaker assumption.
        order.sort_unstable();
        let end = 2 * operations.len();
        let mut events = Events {
            next: vec![end; end + 1],
            previous: vec![end; end + 1],
            end,
        };
        let mut last = end;
        for (_, _, event) in order {
            events.next[last] = event;
            events.previous[event] = last;
            last = event;
        }
        events.next[last] = end;
        events.previous[end] = last;
        events
    }

    fn unlink(&mut self, event: usize) {
        let (previous, next) = (self.previous[event], self.next[event]);
        self.next[previous] = next;
        self.previous[next] = previous;
    }

    fn relink(&mut self, event: usize) {
        let (previous, next) = (self.previous[event], self.next[event]);
        self.next[previous] = event;
        self.previous[next] = event;
    }
}

/// Checks the history of one key, which does not exist at first.
pub fn check_key(mut operations: Vec<Operation>, steps: u64) -> Verdict {
    operations.sort_by_key(|operation| operation.began);
    let mut events = Events::new(&operations);
    let mut taken = vec![0u64; operations.len().div_ceil(64)];
    let mut explored: HashSet<(Vec<u64>, Option<u64>)> = HashSet::new();
    let mut order: Vec<(usize, Option<u64>)> = Vec::new();
    let mut open = operations
        .iter()
        .filter(|operation| operation.ended.is_some())
        .count();
    let mut state = None;
    let mut linearized = 0;
    let mut event = events.next[events.end];
    for _ in 0..steps {
        if open == 0 {
            return Verdict::Linearizable;
        }
        if event != events.end && event.is_multiple_of(2) {
            let number = event / 2;
            let operation = &operations[number];
            let response = operation.ended.map(|(_, response)| response);
            if let Some(next) = operation.call.step(state, response) {
                taken[number / 64] |= 1 << (number % 64);
                // Skip configurations that were explored before: they led to no linearization.
                if explored.insert((taken.clone(), next)) {
                    order.push((number, state));
                    linearized = linearized.max(order.len());
                    state = next;
                    events.unlink(event);
                    if response.is_some() {
                        events.unlink(event + 1);
                        open -= 1;
                    }
                    event = events.next[events.end];
                    continue;
                }
                taken[number / 64] &= !(1 << (number % 64));
            }
            event = events.next[event];
            continue;
        }
        // Response of an operation that is not yet linearized, or the end of the list: backtrack.
        let Some((number, before)) = order.pop() else {
            return Verdict::Violation {
                key: operations
                    .first()
                    .map(|operation| operation.key.clone())
                    .unwrap_or_default(),
                history: operations,
                linearized,
            };
        };
        taken[number / 64] &= !(1 << (number % 64));
        state = before;
        if operations[number].ended.is_some() {
            events.relink(2 * number + 1);
            open += 1;
        }
        events.relink(2 * number);
        event = events.next[2 * number];
    }
    Verdict::Unknown {
        key: operations
            .first()
            .map(|operation| operation.key.clone())
            .unwrap_or_default(),
    }
}
