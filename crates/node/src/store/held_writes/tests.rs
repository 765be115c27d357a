//! Compares a store that holds its writes with one that does not.

use super::*;
use std::ops::Bound;
use storage::memory::MemoryBackend;
use support::SplitMix64;

const FAMILIES: [ColumnFamily; 2] = [ColumnFamily::Current, ColumnFamily::Meta];
const KEYS: u64 = 12;

fn random_key(random: &mut SplitMix64) -> [u8; 1] {
    [random.below(KEYS) as u8]
}

fn random_batch(random: &mut SplitMix64, index: u64) -> Batch {
    let mut batch = Batch::new();
    for _ in 0..random.below(5) {
        let (family, key) = (FAMILIES[random.below(2) as usize], random_key(random));
        match random.below(8) {
            0 => batch.delete_range(family, key.to_vec(), vec![key[0] + 1 + random.below(4) as u8]),
            1 | 2 => batch.delete(family, key.to_vec()),
            _ => batch.put(family, key.to_vec(), index.to_string()),
        }
    }
    batch
}

/// Returns the results of reads of all kinds, which the seed chooses.
fn reads(snapshot: &dyn Snapshot, seed: u64) -> Vec<String> {
    let (random, mut found) = (&mut SplitMix64(seed), Vec::new());
    for family in FAMILIES {
        let keys = [random_key(random), random_key(random)];
        found.push(format!("{:?}", snapshot.get(family, &keys[0]).unwrap()));
        let mut values = [None, None];
        snapshot.get_many(family, &[&keys[0], &keys[1]], &mut |at, value| {
            values[at] = value.unwrap().map(<[u8]>::to_vec);
        });
        found.push(format!("{values:?}"));
        let [start, end] = keys.each_ref().map(|key| match random.below(3) {
            0 => Bound::Included(&key[..]),
            1 => Bound::Excluded(&key[..]),
            _ => Bound::Unbounded,
        });
        let mut forward = snapshot.scan(family, (start, end)).unwrap();
        let mut backward = snapshot.scan(family, (start, end)).unwrap();
        for _ in 0..KEYS {
            if random.below(6) == 0 {
                forward.seek(&random_key(random)).unwrap();
            }
            found.push(format!(
                "{:?} {:?}",
                forward.next().unwrap(),
                backward.prev().unwrap()
            ));
        }
    }
    found
}

#[test]
fn readers_see_all_writes_and_the_engine_only_the_released_ones() {
    for seed in 0..20 {
        let random = &mut SplitMix64(seed);
        let (held, engine) = (Arc::new(HeldWrites::default()), Arc::new(MemoryBackend::new()));
        let (holding, plain) = (held.wrap(engine.clone()), MemoryBackend::new());
        let mut views = vec![(holding.snapshot().unwrap(), plain.snapshot().unwrap())];
        let mut durable = 0;
        // Rare releases let runs form, and end within them.
        let (writes, release_interval) = if seed < 4 { (400, 80) } else { (50, 4) };
        for index in 1..writes {
            if random.below(release_interval) == 0 {
                durable += random.below(index - durable + 1);
                held.release(durable).unwrap();
            }
            if index > durable {
                held.hold(EntryRange {
                    first: index,
                    last: index,
                });
            }
            let batch = random_batch(random, index);
            holding.write(batch.clone()).unwrap();
            plain.write(batch).unwrap();
            views.push((holding.snapshot().unwrap(), plain.snapshot().unwrap()));

            let (key, choice) = (random_key(random), random.below(u64::MAX));
            assert_eq!(
                holding.get(FAMILIES[0], &key).unwrap(),
                plain.get(FAMILIES[0], &key).unwrap()
            );
            for (view, expected) in [&views[index as usize], &views[random.below(index) as usize]] {
                assert_eq!(
                    reads(&**view, choice),
                    reads(&**expected, choice),
                    "seed {seed}, index {index}"
                );
            }
            assert_eq!(held.written(index), durable);
            assert_eq!(holding.flush().is_ok(), durable == index);
            let stored = engine.snapshot().unwrap();
            assert_eq!(
                reads(&*stored, choice),
                reads(&*views[durable as usize].1, choice)
            );
        }
    }
}
