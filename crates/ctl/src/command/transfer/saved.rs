//! Keeps old values in a file, in case their history is compacted before a second attempt. Kubernetes keeps just five to ten
//! minutes of it, and in a full store, the first attempt's own writes can push it out.

use crate::progress::Counter;
use crate::shell;
use import::key_file::{Syntax, Writer};
use import::prefix::{Kv, Plan};
use std::io;
use std::path::PathBuf;

/// Saves keys as an export that only this user can read. Leaves out deletions, and keys with leases.
pub(super) fn keep(
    keys: impl Iterator<Item = io::Result<Kv>>,
    prefix: &[u8],
    name: &str,
) -> io::Result<PathBuf> {
    let mut file = tempfile::Builder::new()
        .prefix(&format!("quorate-{name}-"))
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

/// Saves the values of a plan before its first write, so that they also outlive a Ctrl-C. A failure is no reason to give up.
pub(super) fn safeguard(plan: &Plan, program: &str) -> Option<PathBuf> {
    if plan.versions().all(|kv| kv.is_ok_and(|kv| kv.version == 0)) {
        return None;
    }
    // Without a prefix, so that nobody prunes one with a file that has only some of its keys.
    let saved = keep(plan.versions(), &[], "undo");
    match &saved {
        Ok(path) => print_error!(
            "Until this has finished, the old values are also in a file:\n  {program} import {} --dry-run",
            shell::quote(path.as_os_str().as_encoded_bytes())
        ),
        Err(error) => print_error!("Warning: cannot save the old values in a file: {error}"),
    }
    saved.ok()
}
