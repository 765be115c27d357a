//! Logs, packed into one word because the checker copies and hashes millions of them.

/// Position in a log. The first entry has the index 1.
pub(crate) type Index = u8;
/// Raft's term.
pub(crate) type Term = u8;

/// Term of the first leader, and of the committed entry at index 0 with which every log begins.
pub(crate) const FIRST_TERM: Term = 1;

/// Content of an entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Payload {
    /// Write of a client, or the empty entry of a new leader.
    Write,
    /// Revocation of the only lease.
    Revocation,
    /// Configuration change, by its position in the changes of the world.
    Change(u8),
}

/// Up to eight entries. Each is one byte, with the term in its lowest three bits.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(crate) struct Log(u64);

impl Log {
    pub(crate) fn bits(self) -> u64 {
        self.0
    }

    pub(crate) fn last_index(self) -> Index {
        (u64::BITS - self.0.leading_zeros()).div_ceil(8) as Index
    }

    fn byte(self, index: Index) -> u8 {
        (self.0 >> (8 * (index - 1))) as u8
    }

    /// Returns the term of an entry, or 0 beyond the end.
    pub(crate) fn term(self, index: Index) -> Term {
        if index == 0 {
            FIRST_TERM
        } else {
            self.byte(index) & 7
        }
    }

    pub(crate) fn payload(self, index: Index) -> Payload {
        match self.byte(index) >> 3 {
            0 => Payload::Write,
            1 => Payload::Revocation,
            code => Payload::Change(code - 2),
        }
    }

    pub(crate) fn push(&mut self, term: Term, payload: Payload) {
        let code = match payload {
            Payload::Write => 0,
            Payload::Revocation => 1,
            Payload::Change(change) => change + 2,
        };
        let last = self.last_index();
        assert!(last < 8, "the world is too large for a log of eight entries");
        self.0 |= u64::from(code << 3 | term) << (8 * last);
    }

    /// Returns the entries up to `index`.
    pub(crate) fn prefix(self, index: Index) -> Log {
        Log(self.0 & !u64::MAX.unbounded_shl(8 * u32::from(index)))
    }

    /// Returns the last index up to which both logs have the same entries.
    pub(crate) fn matching(self, other: Log) -> Index {
        (((self.0 ^ other.0).trailing_zeros() / 8) as Index).min(self.last_index())
    }

    pub(crate) fn starts_with(self, other: Log) -> bool {
        self.prefix(other.last_index()) == other
    }

    /// Returns the key by which a voter compares logs.
    pub(crate) fn recency(self) -> (Term, Index) {
        (self.term(self.last_index()), self.last_index())
    }

    /// Returns the configuration change at `index`, if that entry is one.
    pub(crate) fn change(self, index: Index) -> Option<u8> {
        match index {
            0 => None,
            _ => (self.byte(index) >> 3).checked_sub(2),
        }
    }

    /// Returns the index of the last configuration change, or 0.
    pub(crate) fn last_change(self) -> Index {
        let mut index = self.last_index();
        while index > 0 && self.change(index).is_none() {
            index -= 1;
        }
        index
    }

    /// Returns the index of the last configuration change but one, or 0. It is committed, because a leader has
    /// appended another change.
    pub(crate) fn previous_change(self) -> Index {
        self.prefix(self.last_change().saturating_sub(1)).last_change()
    }

    pub(crate) fn has_revocation(self) -> bool {
        (1..=self.last_index()).any(|index| self.payload(index) == Payload::Revocation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the packing loses or confuses entries, so that the oracles compare the wrong logs.
    #[test]
    fn a_full_log_keeps_its_entries() {
        let mut log = Log::default();
        let payloads = [
            Payload::Write,
            Payload::Change(0),
            Payload::Revocation,
            Payload::Change(3),
        ];
        for term in [1, 4] {
            payloads.iter().for_each(|payload| log.push(term, *payload));
        }
        assert_eq!((log.recency(), log.prefix(8)), ((4, 8), log));
        assert_eq!([0, 4, 5].map(|index| log.term(index)), [1, 1, 4]);
        assert_eq!([5, 6, 7, 8].map(|index| log.payload(index)), payloads);
        assert_eq!((log.previous_change(), log.last_change()), (6, 8));
        assert!(log.prefix(3).has_revocation() && !log.prefix(2).has_revocation());

        let mut other = log.prefix(2);
        assert!(log.starts_with(other) && !other.starts_with(log));
        other.push(2, Payload::Revocation);
        assert_eq!(
            (log.matching(other), other.matching(other), other.term(4)),
            (2, 3, 0)
        );
    }
}
