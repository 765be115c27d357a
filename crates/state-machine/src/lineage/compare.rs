//! The comparison of two lineages.

use crate::lineage::terms::Span;
use crate::lineage::{Lineage, LineageBug};
use std::cmp::Ordering;
use support::seeded_bugs::seeded_bug;

/// Relation between the histories of two copies.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Relation {
    /// Both have the same entries.
    Equal,
    /// The first has all entries of the second, and later ones.
    Continues,
    /// The second has all entries of the first, and later ones.
    Precedes,
    /// Each has entries that the other can never get.
    Diverged,
    /// The evidence does not suffice. This must not be taken for a common history.
    Unknown,
}

impl Relation {
    /// Returns whether one copy is proven to contain the other.
    pub fn is_one_history(self) -> bool {
        matches!(self, Relation::Equal | Relation::Continues | Relation::Precedes)
    }
}

/// Compares the history of `first` with that of `second`.
#[seeded_bug(LineageBug::IndexMeansSameHistory, contradict(first, second) => return by_length)]
pub fn compare(first: &Lineage, second: &Lineage) -> Relation {
    let by_length = match first.head.cmp(&second.head) {
        Ordering::Equal => Relation::Equal,
        Ordering::Greater => Relation::Continues,
        Ordering::Less => Relation::Precedes,
    };
    if are_other_foundings(first, second) {
        return Relation::Diverged;
    }
    if contradict(first, second) {
        return Relation::Diverged;
    }
    match agree_up_to(first, second, first.head.min(second.head)) {
        true => by_length,
        false => Relation::Unknown,
    }
}

/// Returns whether the copies belong to two foundings, and neither ends before the other one branched from it.
fn are_other_foundings(first: &Lineage, second: &Lineage) -> bool {
    let branched_after = |child: &Lineage, parent: &Lineage| {
        let mut branches = child.ancestors.iter();
        branches.any(|branch| branch.founding == parent.founding && branch.index >= parent.head)
    };
    differ(first.founding, second.founding)
        && !branched_after(first, second)
        && !branched_after(second, first)
}

fn differ<T: PartialEq>(first: Option<T>, second: Option<T>) -> bool {
    first.zip(second).is_some_and(|(first, second)| first != second)
}

/// Returns whether any two facts exclude each other.
fn contradict(first: &Lineage, second: &Lineage) -> bool {
    let mut checksums = first.checksums.iter();
    let mut spans = first.terms.0.iter();
    differ(first.base, second.base)
        || checksums.any(|(index, sum)| differ(Some(sum), second.checksums.get(index)))
        || spans.any(|one| second.terms.0.iter().any(|other| spans_contradict(one, other)))
}

#[seeded_bug(LineageBug::TermMeansSameLeader, one.command.zip(other.command) => return false)]
fn spans_contradict(one: &Span, other: &Span) -> bool {
    // A whole span has no command before its first one.
    let lacks_command = |whole: &Span, other: &Span| {
        let end = whole
            .command
            .map_or(whole.last, |(index, _)| index.saturating_sub(1));
        whole.is_whole && (other.first < whole.first || other.command.is_some_and(|(index, _)| index <= end))
    };
    match one.term.cmp(&other.term) {
        // Terms never decrease within a log.
        Ordering::Less => one.last >= other.first,
        Ordering::Greater => other.last >= one.first,
        Ordering::Equal => {
            let commands = one.command.zip(other.command);
            commands.is_some_and(|(one, other)| one.0 == other.0 && one.1 != other.1)
                || lacks_command(one, other)
                || lacks_command(other, one)
        }
    }
}

/// Returns whether two lineages without a contradiction prove that their logs are equal up to `index`.
#[seeded_bug(LineageBug::TermMeansSameLeader, (command(one), command(other)) => return true)]
fn agree_up_to(first: &Lineage, second: &Lineage, mut index: u64) -> bool {
    while index > 0 {
        if first.checksums.contains_key(&index) && second.checksums.contains_key(&index) {
            return true;
        }
        let Some((one, other)) = first.terms.at(index).zip(second.terms.at(index)) else {
            return false;
        };
        let command = |span: &Span| span.command.filter(|(at, _)| *at <= index);
        match (command(one), command(other)) {
            (Some(one), Some(other)) => return one == other,
            // Elections and changes of the members do not change the data.
            (None, None) if one.is_whole && other.is_whole => index = one.first.saturating_sub(1),
            _ => return false,
        }
    }
    (first.base.is_some() && first.base == second.base)
        || (first.founding.is_some() && first.founding == second.founding)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lineage::{Branch, Terms, checksum};
    use support::SplitMix64;

    /// A log as terms and commands, with the terms that its store has recorded.
    #[derive(Clone, Default)]
    struct Copy {
        log: Vec<(u64, Option<u64>)>,
        stored: Vec<u8>,
        has_gap: bool,
    }

    impl Copy {
        fn end(&self) -> (u64, u64) {
            (self.log.len() as u64, self.log.last().map_or(0, |entry| entry.0))
        }

        fn append(&mut self, entry: (u64, Option<u64>), is_recorded: bool) {
            let (index, term) = self.end();
            let mut terms = Terms::decode(&self.stored, (index, term)).unwrap();
            let command = entry.1.map(u64::to_be_bytes);
            if is_recorded && terms.push(term, (index + 1, entry.0), command.as_ref().map(|it| &it[..])) {
                self.stored = terms.encode();
            }
            self.has_gap |= !is_recorded;
            self.log.push(entry);
        }

        fn lineage(&self) -> Lineage {
            let mut lineage = Lineage::at(self.end().0);
            lineage.terms = Terms::decode(&self.stored, self.end()).unwrap();
            lineage.founding = Some(1);
            lineage
        }
    }

    /// Returns copies of a cluster that is cloned again and again, and sometimes runs an earlier version.
    fn copies(random: &mut SplitMix64) -> Vec<Copy> {
        let mut copies = vec![Copy::default()];
        for _ in 0..8 {
            let mut copy = copies[random.next() as usize % copies.len()].clone();
            let term = copy.end().1 + 1 + random.next() % 2;
            let mut is_recorded = random.percent(85);
            for position in 0..1 + random.next() % 4 {
                let has_command = position > 0 && random.percent(80);
                copy.append((term, has_command.then(|| random.next())), is_recorded);
                is_recorded ^= random.percent(10);
                copies.push(copy.clone());
            }
        }
        copies
    }

    fn is_right_for_random_copies() -> bool {
        (0..100).all(|seed| {
            let copies = copies(&mut SplitMix64(seed));
            let mut pairs = copies.iter().flat_map(|a| copies.iter().map(move |b| (a, b)));
            pairs.all(|(a, b)| match compare(&a.lineage(), &b.lineage()) {
                Relation::Equal => a.log == b.log,
                Relation::Continues => a.log.starts_with(&b.log) && a.log != b.log,
                Relation::Precedes => b.log.starts_with(&a.log) && a.log != b.log,
                Relation::Diverged => !a.log.starts_with(&b.log) && !b.log.starts_with(&a.log),
                Relation::Unknown => a.has_gap || b.has_gap,
            })
        })
    }

    #[test]
    fn the_result_is_true_and_unknown_only_after_an_earlier_version() {
        assert!(is_right_for_random_copies());
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, LineageBug, || !is_right_for_random_copies(
    ));

    #[test]
    fn equal_numbers_prove_nothing() {
        let mut lineage = Lineage::at(7);
        lineage.founding = Some(1);
        assert_eq!(compare(&lineage, &lineage), Relation::Unknown);
        assert_eq!(compare(&Lineage::at(0), &Lineage::at(0)), Relation::Unknown);
    }

    #[test]
    fn a_checksum_at_the_end_of_the_shorter_copy_decides() {
        let copy = |head, index, command: &[u8]| {
            let mut lineage = Lineage::at(head);
            lineage
                .checksums
                .insert(index, checksum(0, index, 2, Some(command)));
            lineage
        };
        assert_eq!(compare(&copy(9, 5, b"a"), &copy(5, 5, b"a")), Relation::Continues);
        assert_eq!(compare(&copy(9, 5, b"a"), &copy(7, 5, b"b")), Relation::Diverged);
        assert_eq!(compare(&copy(9, 5, b"a"), &copy(7, 5, b"a")), Relation::Unknown);
    }

    #[test]
    fn a_branch_continues_its_parent_only_up_to_the_branch_point() {
        let copy = |head, founding| {
            let mut lineage = Lineage::at(head);
            lineage.founding = Some(founding);
            lineage.checksums.insert(5, 77);
            lineage
        };
        let mut child = copy(9, 2);
        assert_eq!(compare(&child, &copy(5, 1)), Relation::Diverged);
        let (founding, index) = (Some(1), 5);
        child.ancestors.push(Branch { founding, index });
        assert_eq!(compare(&child, &copy(5, 1)), Relation::Continues);
        assert_eq!(compare(&child, &copy(6, 1)), Relation::Diverged);
    }

    #[test]
    fn different_bases_diverge() {
        let restored = |base| Lineage {
            base: Some(base),
            ..Lineage::default()
        };
        assert_eq!(compare(&restored(1), &restored(1)), Relation::Equal);
        assert_eq!(compare(&restored(1), &restored(2)), Relation::Diverged);
    }
}
