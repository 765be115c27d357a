//! Keys and values. The seed determines them, so every run and every server has the same.

use crate::options::{Options, Pattern};
use crate::pods::pod;
use crate::stats::mix;
use std::io::Write;
use std::sync::Arc;

/// Prefix of the keys that are filled, written and read.
const PREFIX: &[u8] = b"b/";

/// Number of positions at which a value can begin in the random bytes.
const WINDOWS: usize = 8 << 20;

/// End of the range of all keys.
pub(crate) const END: &[u8] = b"b0";

/// Generator of keys and values.
#[derive(Clone)]
pub(crate) struct Keys {
    seed: u64,
    keys: u64,
    key_size: usize,
    pattern: Pattern,
    /// Random bytes, or one pod after another. A value is a window whose position depends on its key. The buffer is so large that windows rarely
    /// overlap among the values that a server may compress together.
    values: Arc<[u8]>,
    /// Values begin at multiples of this.
    alignment: usize,
    value_size: usize,
}

impl Keys {
    /// Creates a generator from the options.
    pub(crate) fn new(options: &Options) -> Keys {
        let words = (options.value_size + WINDOWS) / 8 + 1;
        let random_bytes = (0..words as u64).flat_map(|word| mix(mix(options.seed) ^ word).to_le_bytes());
        let size = options.value_size.max(1);
        let pods =
            (0..=(WINDOWS / size) as u64).flat_map(|number| pod(mix(mix(options.seed) ^ number), size));
        let (values, alignment) = match options.pods {
            true => (pods.collect(), size),
            false => (random_bytes.collect(), 1),
        };
        Keys {
            seed: options.seed,
            keys: options.keys.max(1),
            key_size: options.key_size,
            pattern: options.pattern,
            values,
            alignment,
            value_size: options.value_size,
        }
    }

    /// Returns the index of the key for operation `number`.
    pub(crate) fn choose(&self, number: u64) -> u64 {
        match self.pattern {
            Pattern::Random => self.random(number) % self.keys,
            Pattern::Sequential => number % self.keys,
            Pattern::Hot => 0,
            Pattern::Skewed => self.skewed(number, |rank| rank * 10),
            Pattern::SkewedLast => self.skewed(number, |rank| self.keys - 1 - rank),
        }
    }

    /// Chooses one of the popular tenth of the keys nine times out of ten. `popular` returns their indexes.
    fn skewed(&self, number: u64, popular: impl Fn(u64) -> u64) -> u64 {
        let random = self.random(number);
        // A ninth goes to any key, so a tenth goes to the unpopular ones.
        if mix(random).is_multiple_of(9) {
            return random % self.keys;
        }
        popular(random % self.keys.div_ceil(10))
    }

    /// Returns a pseudo-random number that depends only on the seed and the operation.
    pub(crate) fn random(&self, number: u64) -> u64 {
        mix(self.seed.wrapping_mul(0x5851_f42d_4c95_7f2d) ^ mix(number))
    }

    /// Returns the number of keys.
    pub(crate) fn count(&self) -> u64 {
        self.keys
    }

    /// Returns key `index`. It consists of decimal digits, so keys are sorted by their index.
    pub(crate) fn key(&self, index: u64) -> Vec<u8> {
        let mut key = PREFIX.to_vec();
        let digits = self.key_size.saturating_sub(PREFIX.len()).max(8);
        // Writing into memory does not fail.
        let _ = write!(key, "{index:0digits$}");
        key
    }

    /// Returns the value of key `index`.
    pub(crate) fn value(&self, index: u64) -> &[u8] {
        let start = mix(index) as usize % WINDOWS / self.alignment * self.alignment;
        &self.values[start..start + self.value_size]
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        options: Options,
    }

    pub(crate) fn options(args: &[&str]) -> Options {
        Command::parse_from(["test"].iter().chain(args)).options
    }

    #[test]
    fn the_same_seed_generates_the_same_operations() {
        let (one, two) = (Keys::new(&options(&[])), Keys::new(&options(&[])));
        let other = Keys::new(&options(&["--seed", "2"]));
        assert!((0..100).all(|number| one.choose(number) == two.choose(number)));
        assert!((0..100).any(|number| one.choose(number) != other.choose(number)));
        assert_eq!(one.value(7), two.value(7));
        assert_ne!(one.value(7), other.value(7));
    }

    /// Fault: values come from the same few bytes, which a compressing store writes only once.
    #[test]
    fn values_do_not_overlap() {
        let keys = Keys::new(&options(&["--value-size", "4096"]));
        let mut seen = std::collections::HashSet::new();
        let pieces = (0..64).flat_map(|index| keys.value(index).windows(8));
        let (all, new) = pieces.fold((0, 0), |(all, new), piece| {
            (all + 1, new + usize::from(seen.insert(piece)))
        });
        assert!(new * 100 > all * 97, "{new} of {all}");
    }

    #[test]
    fn pods_are_whole_and_differ() {
        let keys = Keys::new(&options(&["--pods", "--value-size", "10000"]));
        assert!(
            (0..5000)
                .all(|index| keys.value(index).starts_with(b"k8s ") && keys.value(index).len() == 10_000)
        );
        assert_ne!(keys.value(1), keys.value(2));
    }

    #[test]
    fn keys_are_ordered_as_their_numbers_and_inside_the_range() {
        let keys = Keys::new(&options(&[]));
        assert_eq!(keys.key(5).len(), 16);
        assert!(keys.key(9) < keys.key(10));
        assert!(keys.key(u64::MAX).as_slice() < END);
    }

    #[test]
    fn skewed_patterns_send_nine_tenths_to_a_tenth_of_the_keys() {
        for (pattern, in_first_half) in [("skewed", 10), ("skewed-last", 0)] {
            let keys = Keys::new(&options(&["--keys", "200", "--pattern", pattern]));
            let mut counts = [0; 200];
            (0..100_000).for_each(|number| counts[keys.choose(number) as usize] += 1);
            assert_eq!(
                counts[..100].iter().filter(|count| **count > 1000).count(),
                in_first_half
            );
            counts.sort_unstable();
            let popular: u32 = counts[180..].iter().sum();
            assert!((89_500..90_500).contains(&popular), "{pattern}: {popular}");
            assert!(counts[0] > 0 && counts[180] > 4000, "{pattern}: {counts:?}");
        }
    }

    #[test]
    fn random_keys_reach_all_of_the_space() {
        let keys = Keys::new(&options(&["--keys", "50"]));
        let chosen: std::collections::BTreeSet<_> = (0..1000).map(|number| keys.choose(number)).collect();
        assert_eq!(chosen.len(), 50);
    }
}
