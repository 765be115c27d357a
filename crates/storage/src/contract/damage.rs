//! Damage must be reported by everything that meets it.

use super::corruption::files;
use super::engine::Engine;
use crate::{Backend, Batch, ColumnFamily, Error, Pace, Verified};
use std::path::Path;
use std::sync::Arc;

const ROWS: u32 = 300;

/// Flips a bit in the largest table of a store. A read, a verification and a defragmentation must each fail, and the
/// engine must remember the damage. `is_table` selects the files that hold rows.
///
/// # Panics
/// Panics if one of them reports success.
pub fn damage_is_reported(engine: &dyn Engine, scratch: &Path, is_table: fn(&Path) -> bool) {
    type Operation = fn(&dyn Backend, &Path) -> crate::Result<()>;
    let operations: [(&str, Operation); 3] = [
        ("read", |store, _| {
            (0..ROWS).try_for_each(|row| store.get(ColumnFamily::Log, &row.to_be_bytes()).map(drop))
        }),
        ("verify", |store, scratch| {
            store.verify(scratch, Pace::UNLIMITED).map(drop)
        }),
        ("defragment", |store, _| store.defragment()),
    ];
    for (name, operation) in operations {
        let (dir, unused) = (scratch.join(name), scratch.join("unused"));
        let store = filled(engine, &dir);
        let verified = store.verify(&unused, Pace::UNLIMITED).expect("an intact store");
        assert!(
            matches!(verified, Verified::Intact { bytes } if bytes > 1 << 20),
            "{verified:?}"
        );
        let never = Pace {
            bytes_per_second: None,
            pause: &|_| false,
        };
        assert_eq!(store.verify(&unused, never).ok(), Some(Verified::Interrupted));
        assert_eq!((store.damage(), unused.exists()), (None, false));
        // An engine with a journal then has the rows in tables only.
        let copy = scratch.join(format!("{name}-copy"));
        store.checkpoint(&copy).expect("a checkpoint");
        let verifier = store.checkpoint_verifier();
        drop(store);

        let tables = files(&copy)
            .into_iter()
            .filter(|file| is_table(file))
            .map(|file| copy.join(file));
        let table = tables
            .max_by_key(|file| file.metadata().map_or(0, |file| file.len()))
            .expect("a table");
        let mut bytes = std::fs::read(&table).expect("a table");
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(table, bytes).expect("a write");
        if let Some(verify) = verifier {
            assert!(matches!(verify(&copy, Pace::UNLIMITED), Err(Error::Corrupt(_))));
        }
        let store = engine.open(&copy).expect("opening reads no rows");
        let result = operation(&*store, &unused);
        assert!(matches!(result, Err(Error::Corrupt(_))), "{name}: {result:?}");
        assert!(store.damage().is_some(), "{name}");
    }
}

fn filled(engine: &dyn Engine, dir: &Path) -> Arc<dyn Backend> {
    let store = engine.open(dir).expect("a new store");
    let (mut batch, mut random) = (Batch::new(), support::SplitMix64(1));
    for row in 0..ROWS {
        let value = (0..512).flat_map(|_| random.below(u64::MAX).to_le_bytes());
        batch.put(
            ColumnFamily::Log,
            row.to_be_bytes().to_vec(),
            value.collect::<Vec<u8>>(),
        );
    }
    store.write(batch).expect("a write");
    store
}
