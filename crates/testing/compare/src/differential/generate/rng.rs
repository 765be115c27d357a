//! Random values from small sets of keys, leases and users, so that requests affect the same data.

use crate::differential::step::NOW;
use bytes::Bytes;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

/// Seeded random number generator.
pub(crate) struct SeededRng {
    rng: StdRng,
}

const KEYS: &[&[u8]] = &[
    b"a",
    b"a\0",
    b"aa",
    b"ab",
    b"abc",
    b"b",
    b"b\0",
    b"ba",
    b"c",
    b"c\xff",
    b"d",
    b"d/1",
    b"d/2",
    b"d/3",
    b"d/\xff",
    b"e",
    b"\0",
    b"\0\0",
    b"\x01",
    b"\xff",
    b"\xff\xff",
    b"zz",
];
const ENDS: &[&[u8]] = &[
    b"\0",
    b"a",
    b"a\0",
    b"ac",
    b"b",
    b"c",
    b"d",
    b"d0",
    b"e",
    b"zzz",
    b"\xff",
    b"\xff\xff\xff",
    b"\0\0",
];
const LEASES: &[i64] = &[1, 2, 3, 4, 5, -7, i64::MAX, i64::MIN, 1 << 33];

impl SeededRng {
    pub(crate) fn new(seed: u64) -> SeededRng {
        SeededRng {
            rng: StdRng::seed_from_u64(seed),
        }
    }

    pub(crate) fn one_in(&mut self, n: u32) -> bool {
        self.rng.random_ratio(1, n)
    }

    /// Returns a number in `[0, below)`.
    pub(crate) fn below(&mut self, below: i64) -> i64 {
        self.rng.random_range(0..below)
    }

    pub(crate) fn pick<T: Copy>(&mut self, from: &[T]) -> T {
        *from
            .choose(&mut self.rng)
            .expect("there is something to pick from")
    }

    /// Returns a random index according to the weights. At least one must not be zero.
    pub(crate) fn weighted(&mut self, weights: &[u32]) -> usize {
        let mut left = self.rng.random_range(0..weights.iter().sum());
        for (index, weight) in weights.iter().enumerate() {
            match left.checked_sub(*weight) {
                Some(rest) => left = rest,
                None => return index,
            }
        }
        unreachable!("the number drawn is below the sum")
    }

    /// Returns a key, rarely the empty one, which is invalid.
    pub(crate) fn key(&mut self) -> Bytes {
        match self.below(60) {
            0 => Bytes::new(),
            _ => Bytes::from_static(self.pick(KEYS)),
        }
    }

    /// Returns key and end of a range: single keys, intervals, prefixes, all keys, from a key on, inverted, empty.
    pub(crate) fn range(&mut self) -> (Bytes, Bytes) {
        let key = self.key();
        let end: Bytes = match self.below(8) {
            0..=2 => Bytes::new(),
            3 => key.clone(),
            4 => [&key[..], b"\0"].concat().into(),
            _ => Bytes::from_static(self.pick(ENDS)),
        };
        (key, end)
    }

    pub(crate) fn value(&mut self) -> Bytes {
        match self.below(40) {
            0 => Bytes::new(),
            1 => vec![b'x'; self.below(4096) as usize].into(),
            _ => self.below(30).to_string().into(),
        }
    }

    pub(crate) fn lease(&mut self) -> i64 {
        self.pick(LEASES)
    }

    /// Returns a revision: mostly a recent one, rarely an old, future or invalid one.
    pub(crate) fn revision(&mut self) -> i64 {
        match self.below(16) {
            0 => self.pick(&[i64::MIN, -1, i64::MAX, NOW + 1000]),
            1 => self.below(8),
            2 => NOW + 1 + self.below(3),
            3 => NOW,
            4..=6 => NOW - self.below(200),
            _ => NOW - self.below(25),
        }
    }

    /// Returns a value of an enum with `of` values, rarely an undefined one.
    pub(crate) fn variant(&mut self, of: i64) -> i32 {
        match self.below(80) {
            0 => self.pick(&[-1, of as i32, 99]),
            _ => self.below(of) as i32,
        }
    }
}
