//! Checks that transactions on lists are serializable.
//!
//! Each transaction appends an element of its own. Revisions give their order, so the check needs no search: it replays
//! the transactions, and compares every read with the result at the read's revision.

use super::ledger::Outcome;
use anyhow::{Context, ensure};
use std::collections::BTreeMap;

/// Number of a list.
pub(super) type Key = u64;

#[derive(Clone, Default, PartialEq, Debug)]
pub(super) struct List {
    pub(super) elements: Vec<u64>,
    /// Revision of the last change, or 0.
    pub(super) revision: i64,
}

/// Lists that a client has seen together.
#[derive(Clone)]
pub(super) struct Read {
    pub(super) revision: i64,
    pub(super) lists: BTreeMap<Key, List>,
}

/// Transaction that appends one element to several lists.
pub(super) struct Append {
    pub(super) keys: Vec<Key>,
    pub(super) outcome: Outcome,
}

#[derive(Default)]
pub(super) struct ListHistory {
    /// By their elements.
    pub(super) appends: BTreeMap<u64, Append>,
    /// Includes the read before each append, and one of all lists at the end.
    pub(super) reads: Vec<Read>,
}

impl ListHistory {
    /// Returns the number of transactions that have taken effect.
    pub(super) fn check(&self) -> anyhow::Result<usize> {
        let order = self.order()?;
        let mut changes: BTreeMap<Key, Vec<(i64, u64)>> = BTreeMap::new();
        for (revision, element) in &order {
            for key in &self.appends[element].keys {
                changes.entry(*key).or_default().push((*revision, *element));
            }
        }
        for read in &self.reads {
            for (key, found) in &read.lists {
                let mut expected = List::default();
                let changes = changes.get(key).into_iter().flatten();
                for (revision, element) in changes.take_while(|(revision, _)| *revision <= read.revision) {
                    expected.elements.push(*element);
                    expected.revision = *revision;
                }
                ensure!(
                    *found == expected,
                    "list {key} at revision {} must be {expected:?}, not {found:?}",
                    read.revision
                );
            }
        }
        Ok(order.len())
    }

    /// Returns the element of each revision. If a transaction without a response has taken effect, some read has seen
    /// it at the end of a list, with its revision: the read before the next append, or the last one.
    fn order(&self) -> anyhow::Result<BTreeMap<i64, u64>> {
        let acknowledged = self
            .appends
            .iter()
            .filter_map(|(element, append)| match append.outcome {
                Outcome::Acknowledged { revision } => Some((revision, *element)),
                _ => None,
            });
        let lists = self.reads.iter().flat_map(|read| read.lists.values());
        let seen = lists.filter_map(|list| Some((list.revision, *list.elements.last()?)));
        let (mut elements, mut revisions) = (BTreeMap::new(), BTreeMap::new());
        for (revision, element) in acknowledged.chain(seen) {
            let append = self.appends.get(&element);
            let append = append.with_context(|| format!("{element} was never appended"))?;
            ensure!(
                !matches!(append.outcome, Outcome::Rejected),
                "transaction {element} was rejected, but has taken effect"
            );
            let other = *elements.entry(revision).or_insert(element);
            ensure!(
                other == element,
                "transactions {other} and {element} both have revision {revision}"
            );
            let other = *revisions.entry(element).or_insert(revision);
            ensure!(
                other == revision,
                "transaction {element} has the revisions {other} and {revision}"
            );
        }
        Ok(elements)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The elements of a list, and its revision.
    type Seen<'a> = (&'a [u64], i64);

    /// Checks one read of the lists 0 and 1, after one of list 0 that has seen transaction 1.
    fn passes(revision: i64, lists: [Seen; 2]) -> bool {
        let read = |revision, lists: &[Seen]| {
            let lists = lists.iter().map(|&(elements, revision)| List {
                elements: elements.to_vec(),
                revision,
            });
            let lists = (0..).zip(lists).collect();
            Read { revision, lists }
        };
        let appends = [
            (1, vec![0, 1], Outcome::Unknown),
            (2, vec![0, 1], Outcome::Acknowledged { revision: 20 }),
            (3, vec![0], Outcome::Rejected),
            (4, vec![0, 1], Outcome::Unknown),
        ];
        let appends = appends.map(|(element, keys, outcome)| (element, Append { keys, outcome }));
        let history = ListHistory {
            appends: appends.into(),
            reads: vec![read(15, &[(&[1], 10)]), read(revision, &lists)],
        };
        history.check().is_ok()
    }

    #[test]
    fn a_transaction_without_a_response_may_or_may_not_take_effect() {
        assert!(passes(9, [(&[], 0); 2]));
        assert!(passes(19, [(&[1], 10); 2]));
        assert!(passes(40, [(&[1, 2], 20); 2]));
        assert!(passes(40, [(&[1, 2, 4], 30); 2]));
    }

    #[test]
    fn anomalies_are_found() {
        let anomalies: [(&str, i64, [Seen; 2]); 10] = [
            ("lost write", 40, [(&[1], 10); 2]),
            ("lost update", 40, [(&[2], 20); 2]),
            ("half of a transaction", 40, [(&[1, 2, 4], 30), (&[1, 2], 20)]),
            ("two revisions", 40, [(&[1, 2, 4], 30), (&[1, 2, 4], 31)]),
            ("revision used twice", 40, [(&[1, 4], 20); 2]),
            ("different orders", 40, [(&[1, 2, 4], 30), (&[2, 1, 4], 30)]),
            ("doubled", 40, [(&[1, 2, 2], 20); 2]),
            ("rejected", 40, [(&[1, 2, 3], 30), (&[1, 2], 20)]),
            ("invented", 40, [(&[1, 2, 9], 30), (&[1, 2], 20)]),
            ("read of the future", 19, [(&[1, 2], 20); 2]),
        ];
        for (name, revision, lists) in anomalies {
            assert!(!passes(revision, lists), "{name}");
        }
    }
}
