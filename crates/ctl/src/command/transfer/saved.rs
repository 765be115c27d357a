//! Keeps old values in a file, in case their history is compacted before a second attempt. Kubernetes keeps just five to ten
//! minutes of it, and in a full store, the first attempt's own writes can push it out.

use crate::progress::Counter;
use key_file::{Syntax, Writer};
use restore_prefix::Kv;
use std::io;
use std::path::PathBuf;

/// Saves keys of a revision as an export that only this user can read. Leaves out deletions, and keys with leases.
pub(super) fn keep(
    keys: impl Iterator<Item = io::Result<Kv>>,
    prefix: &[u8],
    revision: i64,
) -> io::Result<PathBuf> {
    let name = format!("quorate-revision-{revision}-");
    let mut file = tempfile::Builder::new()
        .prefix(&name)
        .suffix(".json")
        .tempfile()?;
    let mut writer = Writer::new(&mut file, Syntax::Json, prefix)?;
    let mut counter = Counter::new("Saving", None);
    for kv in keys {
        let kv = kv?;
        if kv.lease == 0 && kv.version != 0 {
            writer.add(&kv.key, &kv.value)?;
        }
        counter.add();
    }
    writer.finish()?;
    Ok(file.keep()?.1)
}
